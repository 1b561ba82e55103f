#pragma once
// An operator's commands to pause, resume or try a route. The store keeps them by the route's pattern.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/route_state.hpp"
#include "waybill/outage.hpp"

namespace waybill {

struct RouteCommand {
  enum class Kind { pause, resume, try_now };
  Kind kind{Kind::pause};
  std::vector<std::string> routes{};  ///< Each is a pattern, a route's name, or its URL.
  bool all{false};
  std::string by{};
  std::string reason{};
};
[[nodiscard]] std::string_view verb_of(RouteCommand::Kind kind);

struct CommandedRoute {
  RouteState route;     ///< Its state after the command.
  bool changed{false};  ///< False when it was so before, or when it is not tried because an operator has paused it.
};

/// Applies the command to all its routes or to none. Once a pause has returned, no relay begins another step for them.
/// Throws ConfigError for a route that is neither among `known` nor paused.
[[nodiscard]] std::vector<CommandedRoute> apply_command(IEventRepository& store, std::vector<RouteState> known,
                                                        const RouteCommand& command);

/// Describes the pause of a destination that stays down.
[[nodiscard]] RoutePause pause_of(const Outage& outage);
/// Sets RouteState::paused. An operator's pause hides Waybill's own.
void add_pauses(IEventQueries& store, std::vector<RouteState>& routes);
/// Returns a text like `paused by alice since 2026-11-30 17:38:00: maintenance`.
[[nodiscard]] std::string pause_text(const RoutePause& pause);

}  // namespace waybill
