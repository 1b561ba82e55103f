// Takes the place of this folder in a build without subscriptions, whose stores have no tables for them. They still
// heed the subscriptions that another process serves (sql/owed_events.hpp).

#include "features/subscriptions/memory_subscriptions.hpp"
#include "features/subscriptions/sql_subscriptions.hpp"

namespace waybill {

std::unique_ptr<ISubscriptionTables> subscription_tables_of(MemoryDatabase& /*database*/, bool& /*woken*/) {
  return nullptr;
}

std::unique_ptr<ISubscriptionTables> backends::subscription_tables_of(OpenStore& /*store*/,
                                                                      SubscriptionDialect& /*dialect*/) {
  return nullptr;
}

}  // namespace waybill
