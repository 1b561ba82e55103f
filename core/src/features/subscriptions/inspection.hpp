#pragma once
// Read-only queries that tell the health check and the commands what holds up a subscription. Each function reads a
// bounded number of rows for each subscription.

#include "records.hpp"

namespace waybill::subscribed {

/// Describes a subscription without counting its deliveries, so the statistics' backlog is 0.
struct SubscriptionHealth {
  SubscriptionStats stats{};
  BatchLease lease{};  ///< The lease is that of `stats.served_by`.
  /// How many deliveries, in a sample of the held ones, wait for an earlier delivery of their aggregate. The first of
  /// them waits for `blocker`.
  std::size_t blocked_count{0};
  bool may_have_more_blocked{false};
  std::optional<Event> blocker{};  ///< The event has the state of its delivery.
};

/// Returns the conditions sorted by name. With an `event`, `blocker` is the one that this event's delivery waits for.
[[nodiscard]] std::vector<SubscriptionHealth> inspect_subscriptions(IEventRepository& store,
                                                                    const Event* event = nullptr);
/// Returns the ids of the events that relays have leased for this subscription, or for any subscription if `name` is
/// empty. Each id maps to the name of one such subscription.
[[nodiscard]] std::map<Id, std::string> leased_deliveries(IEventRepository& store, std::string_view name);
/// Returns the leases under which relays hold deliveries, of all subscriptions.
[[nodiscard]] std::vector<BatchLease> leases_of_subscriptions(IEventRepository& store);
/// Returns the subscriptions that have deliveries which have failed or have to wait.
[[nodiscard]] std::vector<std::string> names_with_held_deliveries(IEventRepository& store);

/// Implements Subscriptions::stats().
[[nodiscard]] std::vector<SubscriptionStats> count_deliveries(IEventRepository& store);

}  // namespace waybill::subscribed
