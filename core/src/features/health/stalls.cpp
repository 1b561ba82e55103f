// Tells from results alone that a route has stalled. A relay's entry in the list is no proof of work: a frozen process
// keeps its lock, and one on a full disk can't even record its error.

#include <algorithm>
#include <set>

#include "features/health/holdups.hpp"
#include "engine/store/queries.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/backlog_age.hpp"
#include "core/internal/wait.hpp"

namespace waybill::admin {
namespace {

/// A route that is known to be held back has its own explanation, and a rate may well be slower than one a minute.
bool is_expected_to_deliver(const RouteState& route) {
  const DestinationState& state = route.destination;
  return !route.paused && route.rate.empty() && !state.down_since && !state.failing_since &&
         state.endpoints_paused == 0;
}

bool has_served_since(const std::vector<ListedRelay>& relays, const RouteState& route, Timestamp time) {
  return std::ranges::any_of(
      relays, [&](const ListedRelay& relay) { return relay.started < time && is_active_relay_of(relay, route); });
}

}  // namespace

bool is_active_relay_of(const ListedRelay& relay, const RouteState& route) {
  const auto is_it = [&](const ListedRoute& own) { return !own.stands_by && own.pattern == route.pattern.to_string(); };
  return relay.running && std::ranges::any_of(relay.routes, is_it);
}

std::optional<Timestamp> StoreInspector::stalled_since(const RouteState& route) {
  constexpr std::size_t kRowsCheckedBefore = 100;
  const Timestamp recently = now_ - subscribed::kStalledAfter - route.every;
  if (!is_expected_to_deliver(route) || !has_served_since(relays_, route, recently)) return std::nullopt;
  // Only the first event of an aggregate is sure to have its turn.
  std::set<std::pair<std::string_view, std::string_view>> aggregates;
  const Event* oldest = nullptr;
  Timestamp since = recently;
  for (const Event& event : backlog_sample()) {
    if (!holds_aggregate(event, now_)) continue;
    const bool is_first = aggregates.emplace(event.aggregate_type, event.aggregate_id).second;
    if (route_of(event) != &route) continue;
    const bool is_claimed = event.publish_status == Status::in_progress;
    if (event.last_publish_time > recently || (is_claimed && event.lock_until > now_)) return std::nullopt;
    const Timestamp due = std::max(waiting_since(event), event.next_retry_time.value_or(Timestamp{}));
    if (!is_first || due >= since || (!is_claimed && is_blocker(event))) continue;
    oldest = &event;
    since = due;
  }
  if (oldest == nullptr || explain_partition(*oldest, route) || predecessor_of(*oldest, route)) return std::nullopt;
  // A relay that works through an old backlog has just sent the events before the first one that waits.
  for (const Event& event : store_.query({}, {kRowsCheckedBefore, true, oldest->id, false}))
    if (route_of(event) == &route && event.last_publish_time > recently) return std::nullopt;
  return since;
}

}  // namespace waybill::admin
