#pragma once
// Ends the deliveries that have waited longer than their subscription's max_age, without sending them. A delivery is
// one event on its way to one subscription.

#include "transaction.hpp"

namespace waybill::subscribed {

/// Expires old deliveries in small steps. Thread-compatible.
///
/// Expiring a large backlog in one transaction would hold the subscriptions' write lock for long. So one read-only
/// search finds the subscriptions that have such deliveries, and each step() then expires a bounded number, between
/// which the relay serves other subscriptions. The relay sends nothing to a subscription while has_overdue_deliveries()
/// is true for it.
class DeliveryExpirer {
 public:
  /// The search takes no write lock, because usually no delivery is so old.
  void find_overdue(IEventRepository& store, Catalog& catalog);
  /// Expires some deliveries of one subscription, and returns how many. Call it while has_work().
  std::size_t step(IEventRepository& store, Catalog& catalog);

  [[nodiscard]] bool has_work() const noexcept { return !subscriptions_to_expire_.empty(); }
  /// Returns whether the subscription still has deliveries that are too old to be sent.
  [[nodiscard]] bool has_overdue_deliveries(Id subscription) const {
    return subscriptions_to_expire_.contains(subscription);
  }

 private:
  std::set<Id> subscriptions_to_expire_;
};

}  // namespace waybill::subscribed
