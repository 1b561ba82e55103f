#pragma once
// The note through which operators pause, resume and try routes. features/admin/route_commands.cpp writes it, and each
// relay's OperatorCommandPoller reads it.
//
// It holds:
//
//   {PATTERN: {"tries": 2, "paused": {"since", "by", "reason", "target", "beside"}}}
//
// `try` makes the relays probe a destination now. It raises the counter `tries`, and a relay acts when it sees a new
// value. No time is stored, so that no step of a clock can hide the command. A subscription keeps its pause and its
// counter in its own definition.

#include <nlohmann/json.hpp>

#include "engine/store/json_note.hpp"
#include "waybill/route_state.hpp"

namespace waybill {

/// If it is lost, paused routes deliver again.
inline constexpr auto kCommandsNote = json_note("orders");
/// A relay uses the commands that it has read for this long, before it reads them again.
inline constexpr std::chrono::milliseconds kCommandsCacheTime{200};

[[nodiscard]] std::optional<Pause> parse_pause(const nlohmann::json& entry);
/// Returns the pattern under which the route's pause is stored, or the route's own pattern if it has no pause.
[[nodiscard]] std::string pause_key(const nlohmann::json& commands, const RouteState& route);
[[nodiscard]] std::optional<Pause> pause_of_route(const nlohmann::json& commands, const RouteState& route);

}  // namespace waybill
