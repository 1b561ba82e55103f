#pragma once
// Validates a relay's settings, stores and destinations without changing anything: for `--check`, and before a relay
// with several stores starts.

#include <span>

#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Does what `--check` asks for, and throws what a start would throw.
void check_relay(const Session& session, const RelayArguments& arguments, std::span<const Session> stores);

/// Throws ConfigError for the mistakes in the settings of any store, so that none of several stores starts while the
/// settings of another are wrong. It opens a store only if that has no routes, to look for subscriptions.
void validate_relay_settings(const RelayArguments& arguments, std::span<const Session> stores);

}  // namespace waybill::cli
