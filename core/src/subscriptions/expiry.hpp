#pragma once
// Ends the deliveries that have waited longer than their subscription's max_age.

#include "transaction.hpp"

namespace waybill::subscribed {

/// One search finds the subscriptions that have such deliveries. They are then expired in short transactions, between
/// which a relay serves the other subscriptions.
class Expiry {
 public:
  /// The search takes no write lock, because usually no delivery is so old.
  void search(IEventRepository& store, Catalog& catalog);
  /// Expires some deliveries of one subscription, and returns how many. Call it while has_work().
  std::size_t step(IEventRepository& store, Catalog& catalog);

  [[nodiscard]] bool has_work() const noexcept { return !left_.empty(); }
  /// Returns whether the subscription still has deliveries that are too old to be sent.
  [[nodiscard]] bool awaits(Id subscription) const { return left_.contains(subscription); }

 private:
  std::set<Id> left_;
};

}  // namespace waybill::subscribed
