// Tells what has become of events that were handed over to the subscriptions. The route `subscriptions:` marks an event
// as succeeded without sending it, so the event's status says nothing about its deliveries.

#include <algorithm>
#include <array>

#include "core/internal/saved_routes.hpp"
#include "features/subscriptions/subscription_deliveries.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

/// The states that need attention come first.
constexpr auto kHandoverStates = std::to_array<std::pair<std::string_view, std::size_t Handover::*>>({
    {"dead", &Handover::dead},
    {"waiting", &Handover::waiting},
    {"expired", &Handover::expired},
    {"cancelled", &Handover::cancelled},
    {"delivered", &Handover::delivered},
});

std::size_t& count_of_state(Handover& handover, Delivery::State state) {
  switch (state) {
    case Delivery::State::dead:
      return handover.dead;
    case Delivery::State::expired:
      return handover.expired;
    case Delivery::State::cancelled:
      return handover.cancelled;
    case Delivery::State::delivered:
      return handover.delivered;
    case Delivery::State::waiting:
    case Delivery::State::behind:
    case Delivery::State::retrying:
      break;
  }
  return handover.waiting;
}

}  // namespace

std::string_view Handover::state() const noexcept {
  for (const auto& [name, count] : kHandoverStates)
    if (this->*count > 0) return name;
  return "none";
}

std::string Handover::text() const {
  std::string words;
  for (const auto& [name, count] : kHandoverStates)
    if (this->*count > 0) words.append(words.empty() ? "" : ", ").append(std::to_string(this->*count) + " ") += name;
  return words.empty() ? "no delivery" : words;
}

bool admin::is_handed_to_subscriptions(const std::vector<RouteState>& routes, const Event& event) {
  const std::size_t place = first_match(routes, event.publish_channel, event.topic);
  return event.publish_status == Status::succeeded && place < routes.size() && routes[place].is_subscriptions_route;
}

std::map<std::int64_t, Handover> admin::handovers_of(SubscriptionDeliveries& access,
                                                     std::span<const Event> events) try {
  std::map<std::int64_t, Handover> handovers;
  const auto has_succeeded = [](const Event& event) { return event.publish_status == Status::succeeded; };
  if (std::none_of(events.begin(), events.end(), has_succeeded)) return handovers;
  const std::vector<RouteState> routes = saved_routes(access.store()).value_or(std::vector<RouteState>{});
  std::vector<Event> kept;
  for (const Event& event : events) {
    if (!is_handed_to_subscriptions(routes, event)) continue;
    handovers[event.id] = {};
    if (!event.archived) kept.push_back(event);
  }
  if (!kept.empty() && has_readable_subscriptions(access.store()))
    for (const auto& [id, deliveries] : access.deliveries_of(kept))
      for (const SubscriptionDeliveries::DeliverySummary& one : deliveries) ++count_of_state(handovers[id], one.state);
  return handovers;
} catch (const StorageError& error) {
  // An account may have been granted the events alone.
  if (error.code() != ErrorCode::denied && error.code() != ErrorCode::schema) throw;
  return {};
}

std::optional<Handover> handover_of(IEventRepository& store, const Event& event) {
  admin::SubscriptionDeliveries access(store);
  const std::map<std::int64_t, Handover> found = admin::handovers_of(access, {&event, 1});
  return found.empty() ? std::nullopt : std::optional(found.begin()->second);
}

}  // namespace waybill
