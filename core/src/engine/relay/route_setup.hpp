#pragma once
// What every way to deliver does with its options and routes before the first step.

#include "waybill/outage.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Applies the store's rules to the options and the retry policies, unless RelayOptions::has_rules_applied. What has
/// its default yields to a rule without a warning. Throws StorageError.
void follow_rules(IEventRepository& store, RelayOptions& options, std::span<RetryPolicy* const> policies,
                  const LogSink& log);

/// Returns the route as an OutageWatch needs it.
[[nodiscard]] OutageWatch::Destination watched_destination(const Route& route, const RelayOptions& options);

}  // namespace waybill
