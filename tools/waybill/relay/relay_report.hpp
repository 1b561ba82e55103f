#pragma once
// The summary and the exit status of a service that has ended.

#include <span>
#include <string>

#include "relay/relay_job.hpp"

namespace waybill::cli {

/// Says how the dead events of that store are tried again.
[[nodiscard]] std::string advice_to_retry_dead_events(const Session& store);

/// Tells the summary, and why the service has failed if it has. Returns the exit status.
[[nodiscard]] int report_relay(const Session& session, const RelayArguments& arguments, std::span<const Session> stores,
                               const ServiceReport& report);

}  // namespace waybill::cli
