#pragma once
// Gives an SQL store its subscription tables.

#include <memory>

#include "sql/open_store.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::backends {

/// The parts of ISubscriptionTables, which documents them, that depend on the database.
class SubscriptionDialect {
 public:
  virtual ~SubscriptionDialect() = default;
  virtual void create() = 0;
  [[nodiscard]] virtual std::optional<Timestamp> now() = 0;
  [[nodiscard]] virtual std::optional<std::int64_t> commits() = 0;
  [[nodiscard]] virtual bool keeps_history() = 0;
  virtual void wait(Duration timeout) = 0;
  [[nodiscard]] virtual std::vector<Event> events(const EventFilter& filter, const Page& page) = 0;
};

/// Returns nullptr in a build without subscriptions. The arguments must outlive the result.
[[nodiscard]] std::unique_ptr<ISubscriptionTables> subscription_tables_of(OpenStore& store,
                                                                          SubscriptionDialect& dialect);

}  // namespace waybill::backends
