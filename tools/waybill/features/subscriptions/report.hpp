#pragma once
// Shows subscriptions and their deliveries, as text and as JSON. Nothing here shows a secret.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "waybill/health.hpp"

namespace waybill::cli {

class Session;

/// Holds what the subscriptions know of one event.
struct EventDeliveries {
  std::vector<Delivery> deliveries{};
  std::vector<DeliveryAttempt> history{};
};

/// Finds none if the store's account may not read subscriptions.
[[nodiscard]] EventDeliveries deliveries_of_event(IEventRepository& store, const Event& event);
/// Expires the deliveries that are too old, which frees their events. Returns how many, or nullopt if the store has no
/// subscriptions.
[[nodiscard]] std::optional<std::size_t> expire_deliveries(IEventRepository& store);

/// Returns subscription_fields(), whether it is configured, signed and paused, and its statistics if they are given.
[[nodiscard]] nlohmann::ordered_json subscription_json(const Subscription& subscription,
                                                       const SubscriptionStats* figures, Timestamp now,
                                                       bool is_for_manager);
/// Returns the name, pause, statistics and status of each subscription, for `stats`.
[[nodiscard]] nlohmann::ordered_json subscription_counts_json(const StoreCounts& counts, const StoreHealth& health);
/// Gives an event's JSON object the member `deliveries`, if there are any. Its payload stays as it was written.
/// `reasons` are those of explain_event().
void add_deliveries(const EventDeliveries& known, const std::vector<Problem>& reasons, std::string& event_json);

/// Prints a line for each. The store tells whether a relay runs.
void print_subscriptions(const std::vector<SubscriptionStats>& all, IEventRepository& store);
/// Prints a line for each field.
void print_subscription(const SubscriptionStats& one, Timestamp now, IEventRepository& store);
void print_subscription_counts(const StoreCounts& counts, const StoreHealth& health);
/// Prints what happened to each delivery and what comes next, and then the history of attempts.
void print_deliveries(const EventDeliveries& known, const std::vector<Problem>& reasons, const Session& session);

}  // namespace waybill::cli
