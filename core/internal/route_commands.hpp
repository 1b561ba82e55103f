#pragma once
// The internal parts of pausing, resuming and probing destinations. See apply_command() in waybill/admin.hpp.

#include <string>
#include <vector>

#include "waybill/admin.hpp"
#include "waybill/outage.hpp"

namespace waybill {

/// Throws ConfigError, which names the nearest one, if the store has no such subscription.
[[nodiscard]] Subscription require_subscription(IEventRepository& store, const std::string& name);
/// Applies the command to this subscription, whatever destinations it names.
CommandedDestination command_subscription(IEventRepository& store, const std::string& name,
                                          const DestinationCommand& command);

/// Describes the pause of a destination that stays down.
[[nodiscard]] Pause pause_of(const Outage& outage);
/// Sets RouteState::paused. An operator's pause hides Waybill's own.
void add_pauses(IEventRepository& store, std::vector<RouteState>& routes);
/// Returns a text like `paused by alice since 2026-11-30 17:38:00: maintenance`.
[[nodiscard]] std::string pause_text(const Pause& pause);

}  // namespace waybill
