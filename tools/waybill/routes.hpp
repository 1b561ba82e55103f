#pragma once
// Where events go, as `--to [PATTERN=]URL` or [[route]] says, and what a relay leaves in the store about its routes.

#include <cstdint>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "session.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/relay.hpp"

namespace waybill::cli {

/// Text that starts with a scheme of the registry (or any `scheme://`) is a URL that takes every event; anything else
/// is split at its first '='. Throws ConfigError.
[[nodiscard]] RouteArgument parse_route(std::string_view text, const TransportRegistry& transports);
/// Those of --to, or without any those of the configuration file; a route for everything is the default and comes last.
/// A [[store]] keeps its own. Throws ConfigError for one that would never get an event.
[[nodiscard]] std::vector<RouteArgument> chosen_routes(const std::vector<std::string>& to, const Session& session);

/// Pattern and redacted URL.
[[nodiscard]] std::string name_of(const RouteArgument& route);

/// The longer of the `timeout` and `connect_timeout` that a destination's URL gives; 0: none that can be read.
[[nodiscard]] Duration given_timeout(std::string_view url);
/// For Route::timeout: the given one, or the default of a program, which loses its work when it is cut short.
[[nodiscard]] Duration timeout_of(std::string_view url);

[[nodiscard]] RouteFilter filter_of(const std::vector<RouteArgument>& routes);

/// An operator's, or one that Waybill has made because of `pause_after`.
struct RoutePause {
  Timestamp since{};
  std::string by;
  std::string reason;
  std::optional<Timestamp> down_since{};  ///< Set when the pause is Waybill's own.
  bool operator==(const RoutePause&) const = default;
};

/// A route as a relay has noted it.
struct RouteState {
  RoutePattern pattern;
  std::string name;
  DestinationState destination{};
  Duration longest_pause{0};  ///< of its breaker; 0: the relay has ended
  std::optional<RoutePause> paused{};
  bool operator==(const RouteState&) const = default;
};

/// The paused endpoints that a state names, as the note and `stats --json` have them.
[[nodiscard]] nlohmann::json endpoints_json(const DestinationState& state);

/// Relays don't note probes that change nothing: moves times of next tries that have passed on, as a breaker does.
void estimate_next_tries(RouteState& route, Timestamp now);
/// Unless one of that pattern is there.
void add_route(RouteState route, std::vector<RouteState>& routes);

struct RoutesWriter {
  std::uint64_t id{0};                                 ///< in the roster; 0: not listed
  std::function<std::vector<std::uint64_t>()> others;  ///< the relays whose routes stay
  bool leaves{false};                                  ///< what they know goes first
};
/// The note "routes" of the store.
void save_routes(IEventQueries& store, const std::vector<RouteState>& routes, const RoutesWriter& writer);
/// Those of the relay that wrote last, and of all that ran beside it; of each pattern the latest news. nullopt when no
/// relay has run on this store.
[[nodiscard]] std::optional<std::vector<RouteState>> saved_routes(IEventQueries& store);
[[nodiscard]] std::vector<RouteState> states_of(const std::vector<RouteArgument>& routes);
[[nodiscard]] RouteFilter filter_of(const std::vector<RouteState>& routes);

/// Unsettled events by route, in the routes' order; the last number is of those that no route takes.
[[nodiscard]] std::vector<std::uint64_t> count_by_route(const std::vector<ChannelBacklog>& backlog,
                                                        const RouteFilter& routes);
/// Unsettled events that no route takes.
[[nodiscard]] std::uint64_t count_unroutable(IEventQueries& store, const RouteFilter& routes);

}  // namespace waybill::cli
