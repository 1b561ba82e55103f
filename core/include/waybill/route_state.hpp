#pragma once
// The configuration and health of routes, as relays record them in the store. Routes are defined in a relay's flags or
// file, so this record is how other processes, such as `waybill stats`, `check` and the dashboard, learn of them.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/relay_service.hpp"

namespace waybill {

/// Describes the pause of a route or a subscription: an operator's, or one that Waybill has made for `pause_after`.
struct Pause : Subscription::Pause {
  std::optional<Timestamp> down_since{};  ///< The time is set when the pause is Waybill's own.
  bool operator==(const Pause&) const = default;
};

/// The route with this URL sends nothing. It only finishes events, and leaves their delivery to the subscriptions.
inline constexpr std::string_view kHandoverUrl = "subscriptions:";

/// The configuration and health of a route, as a relay has recorded them in the store.
struct RouteState {
  RoutePattern pattern;
  std::string name;
  DestinationState destination{};
  Duration longest_pause{0};  ///< The longest wait of its breaker; 0 when the relay has ended.
  std::optional<Pause> paused{};
  // Relays of earlier releases do not record these three.
  Ordering ordering{Ordering::none};
  DeadHead dead_head{DeadHead::block};
  std::string rate{};
  /// So many events have expired by its max_age. save_routes() takes the number to add to the saved one.
  std::uint64_t expired{0};
  bool is_subscriptions_route{false};  ///< Its URL is kHandoverUrl, which a label would hide.
  bool replays{false};         ///< Subscribers get its delivered events from the store, in the order of their delivery.
  Duration every{0};           ///< It rests for so long between its rounds.
  std::uint16_t path_hash{0};  ///< See hash_of_path(). It is 0 for a route with a label.

  /// Returns the route's label, or else name_of_url().
  [[nodiscard]] std::string target() const;
  /// Returns whether the text is its pattern, its label, its URL or its whole name.
  [[nodiscard]] bool goes_by(const std::string& text) const;
  bool operator==(const RouteState&) const = default;
};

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
void save_routes(IEventRepository& store, const std::vector<RouteState>& routes, const RoutesWriter& writer);
/// Returns the routes of the relay that wrote last and of all that ran at the same time, each pattern in its latest
/// state. Returns nullopt when no relay has run on this store.
[[nodiscard]] std::optional<std::vector<RouteState>> saved_routes(IEventRepository& store);

/// Counts the backlog of each route, in the routes' order. One more number at the end counts what no route takes.
[[nodiscard]] std::vector<std::uint64_t> count_by_route(const std::vector<ChannelBacklog>& backlog,
                                                        const RouteFilter& routes);
/// Counts the events of the backlog that no route takes.
[[nodiscard]] std::uint64_t count_unroutable(IEventRepository& store, const RouteFilter& routes);

}  // namespace waybill
