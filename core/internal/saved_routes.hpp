#pragma once
// Builds, saves and reads the states of routes (waybill/route_state.hpp), which are one note.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "waybill/route_options.hpp"
#include "waybill/route_state.hpp"

namespace waybill {

/// Moves a route without a pattern to the end. Throws ConfigError for a route that would never get an event; before
/// that, `check_url` gets the URLs that the message will name, unless it is empty.
void arrange_routes(std::vector<RouteOptions>& routes, const std::function<void(const std::string&)>& check_url);
[[nodiscard]] std::vector<RouteState> states_of(const std::vector<RouteOptions>& routes,
                                                Ordering ordering = Ordering::none,
                                                DeadHead dead_head = DeadHead::block);

template <class AnyRoute>
[[nodiscard]] RouteFilter filter_of(const std::vector<AnyRoute>& routes) {
  RouteFilter filter;
  for (const AnyRoute& route : routes) filter.push_back({route.pattern, true});
  return filter;
}

/// Relays don't record a probe that changes nothing, so a saved time of the next probe may lie in the past. This
/// advances such times as the circuit breaker would have done.
void estimate_next_tries(RouteState& route, Timestamp now);
/// Adds the route, unless one with its pattern is there.
void add_route(RouteState route, std::vector<RouteState>& routes);

/// The relay that calls save_routes().
struct RoutesWriter {
  std::uint64_t id{0};                                 ///< Its ListedRelay::id, or 0 when it is not listed.
  std::function<std::vector<std::uint64_t>()> others;  ///< Returns the relays whose routes are to stay.
  bool leaves{false};                                  ///< The relay is ending, so its routes are listed last.
};
/// Records the writer's routes in the store. Those of the relays that `writer.others` returns stay, and all others go.
/// RouteState::expired is added to the saved number.
void save_routes(IEventRepository& store, const std::vector<RouteState>& routes, const RoutesWriter& writer);
/// Returns the routes of the relay that wrote last and of all that ran at the same time, each pattern in its latest
/// state. Returns nullopt when no relay has run on this store.
[[nodiscard]] std::optional<std::vector<RouteState>> saved_routes(IEventRepository& store);

/// Counts the backlog of each route, in the routes' order. One more number at the end counts what no route takes.
[[nodiscard]] std::vector<std::uint64_t> count_by_route(const std::vector<ChannelBacklog>& backlog,
                                                        const RouteFilter& routes);
/// Counts the events of the backlog that no route takes.
[[nodiscard]] std::uint64_t count_unroutable(IEventRepository& store, const RouteFilter& routes);

/// Describes the pause of a destination that stays down.
[[nodiscard]] Pause pause_of(const Outage& outage);
/// Sets RouteState::paused. An operator's pause hides Waybill's own.
void add_pauses(IEventRepository& store, std::vector<RouteState>& routes);
/// Returns a text like `paused by alice since 2026-11-30 17:38:00: maintenance`.
[[nodiscard]] std::string pause_text(const Pause& pause);

}  // namespace waybill
