// Works out by which route or subscription each event has left the store, for a reconciliation with a receiver (the
// "other side"). From the events that did arrive, it collects evidence on whether an absent one was meant for that
// receiver at all.
//
// Events with the same channel, topic and type are of one "kind". A destination's `reach_of` tells from its URL whether
// an event goes to the other side (`here`) or `elsewhere`. It is empty if the URL names another kind of server,
// or if no URL can tell, as for an inbox.

#include "features/reconcile/ways.hpp"

#include <algorithm>

#include "core/internal/hash.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/subscription_commands.hpp"
#include "waybill/health.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::reconciling {
namespace {

/// This bounds the memory where each aggregate has its own topic. Further kinds count as if none had arrived.
constexpr std::size_t kMaxEventKindsRemembered = 100'000;

}  // namespace

DeliveryPaths::DeliveryPaths(IEventRepository& store, const IArrivals& arrivals, const ReconcileRequest& request)
    : request_(request) {
  if (!request.search.subscription.empty()) {
    destinations_.push_back({{}, true, arrivals.reach_of(require_subscription(store, request.search.subscription).to)});
    return;
  }
  add_routes(store, arrivals);
  if (!request.search.routes_only && has_readable_subscriptions(store))
    for (const Subscription& one : Subscriptions(store).all()) subscription_filters_.push_back(one.wants);
}

// The routes that relays have recorded come before the configured ones, which may never have run.
void DeliveryPaths::add_routes(IEventRepository& store, const IArrivals& arrivals) {
  std::vector<RouteState> routes = saved_routes(store).value_or(std::vector<RouteState>{});
  std::vector<RouteOptions> configured = request_.routes;
  arrange_routes(configured, {});
  for (RouteState& route : states_of(configured)) add_route(std::move(route), routes);
  for (const RouteState& route : routes) {
    const auto same = std::ranges::find(configured, route.name, &RouteOptions::name);
    const std::string url = same != configured.end() ? same->url : route.target();
    // Of a route with a label, the store knows only that label, which has no colon.
    const bool has_url = url.find(':') != std::string::npos;
    destinations_.push_back({route.pattern, has_url, has_url ? arrivals.reach_of(url) : nullptr});
    has_direct_destination_ = has_direct_destination_ || destinations_.back().reach_of;
  }
}

DeliveryPath DeliveryPaths::path_of(const Event& event) {
  const std::size_t route = first_match(destinations_, event.publish_channel, event.topic);
  DeliveryPath path{detail::fnv1a(event.publish_channel + '\n' + event.topic.value_or("") + '\n' + event.event_type),
                    static_cast<std::uint32_t>(route)};
  compared_routes_.insert(path.route_index);
  path.has_route_and_subscription =
      std::ranges::any_of(subscription_filters_, [&](const SubscriptionFilter& one) { return one.wants_kind(event); });
  if (route == destinations_.size()) return path;
  // If some route sends directly to the other side's kind of server, routes to other kinds are taken to lead elsewhere.
  if (const Destination& destination = destinations_[route]; destination.reach_of)
    path.reach = destination.reach_of(event);
  else if (destination.has_url && has_direct_destination_)
    path.reach = Reach::elsewhere;
  return path;
}

void DeliveryPaths::record_arrival(const DeliveryPath& path) {
  routes_with_arrivals_.insert(path.route_index);
  if (arrived_event_kind_hashes_.size() < kMaxEventKindsRemembered)
    arrived_event_kind_hashes_.insert(path.event_kind_hash);
}

AbsentEventEvidence DeliveryPaths::evidence_for(const DeliveryPath& path) const {
  const Search& search = request_.search;
  return {.reach = path.reach,
          .has_route_and_subscription = path.has_route_and_subscription,
          .same_kind_has_arrived = arrived_event_kind_hashes_.contains(path.event_kind_hash),
          .same_route_has_arrived = routes_with_arrivals_.contains(path.route_index),
          .is_selected_by_request = search.filter.topic || search.filter.event_type || search.has_tests() ||
                                    !search.subscription.empty() || request_.include_undelivered,
          .is_on_only_compared_route = compared_routes_.size() == 1,
          .is_named_by_number = search.filter.event_no.has_value()};
}

}  // namespace waybill::reconciling
