#pragma once
// Finds what would keep a service from starting, and changes nothing.

#include <span>

#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Does what `--check` asks for, and throws what a start would throw.
void check_relay(const Session& session, const RelayArguments& arguments, std::span<const Session> stores);

/// Throws ConfigError for all that is wrong without a look at a store, so that none of several stores begins while the
/// settings of another are wrong.
void rehearse_relay(const RelayArguments& arguments, std::span<const Session> stores);

}  // namespace waybill::cli
