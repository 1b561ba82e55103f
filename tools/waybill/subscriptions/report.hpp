#pragma once
// How subscriptions and their deliveries are told, to people and as JSON. Nothing here shows a secret.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <vector>

#include "metrics/subscription_figures.hpp"
#include "output/route_findings.hpp"
#include "subscriptions/built_in.hpp"
#include "waybill/subscription.hpp"

namespace waybill::cli {

/// What the subscriptions know of one event.
struct EventDeliveries {
  std::vector<Delivery> deliveries{};
  std::vector<DeliveryAttempt> history{};
};

// For verbs that do other work, too. They find none where the store's user may not read them.
[[nodiscard]] EventDeliveries deliveries_of_event(IEventRepository& store, const Event& event);
/// Lets what is too old expire, which frees its events. How many; nullopt: the store has no subscriptions.
[[nodiscard]] std::optional<std::size_t> expire_deliveries(IEventRepository& store);

/// subscription_fields(), whether it is configured, signed and paused, and `figures`, which is null without them.
[[nodiscard]] nlohmann::ordered_json subscription_json(const Subscription& subscription,
                                                       const SubscriptionStats* figures, Timestamp now,
                                                       bool with_template);
/// For `stats`: the name, pause and figures of each.
[[nodiscard]] nlohmann::ordered_json subscription_counts_json(const std::vector<SubscriptionStats>& all, Timestamp now);
/// As the next one, with what the store says now.
void add_deliveries(IEventRepository& store, const Event& event, std::string& event_json);
/// Gives an event's JSON object the member `deliveries`, if there are any. Its payload stays as it was written.
/// `all` tells whose destination is down.
void add_deliveries(const EventDeliveries& known, const std::vector<SubscriptionStats>& all, std::string& event_json);

void print_subscriptions(const std::vector<SubscriptionStats>& all);
/// Field by field.
void print_subscription(const SubscriptionStats& one, Timestamp now);
void print_subscription_counts(const std::vector<SubscriptionStats>& all, Timestamp now);
/// What happened and what comes next, a line each, and then the history of attempts.
void print_deliveries(IEventRepository& store, const Event& event, const Session& session);

/// Those that are paused or down.
void add_subscription_troubles(const std::vector<SubscriptionStats>& all, Timestamp now, const Session& session,
                               std::vector<RouteTrouble>& troubles);

}  // namespace waybill::cli
