#pragma once
// Pauses, resumes and probes one subscription, for apply_command() of waybill/admin.hpp and for SubscriptionManager.

#include <string>
#include <vector>

#include "waybill/admin.hpp"
#include "waybill/subscription.hpp"

namespace waybill {

/// Throws ConfigError, which names the nearest one, if the store has no such subscription.
[[nodiscard]] Subscription require_subscription(IEventRepository& store, const std::string& name);
/// Applies the command to this subscription, whatever destinations it names.
CommandedDestination command_subscription(IEventRepository& store, const std::string& name,
                                          const DestinationCommand& command);

/// Returns none to a database user who has been granted only the tables of routes.
[[nodiscard]] std::vector<std::string> subscription_names(IEventRepository& store);
/// Throws ConfigError if the reason of a pause is too long to be stored.
void require_short_reason(const DestinationCommand& command);

}  // namespace waybill
