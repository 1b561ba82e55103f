#pragma once
// Sends the notifications that systemd expects from a service of Type=notify.

#include <optional>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill::server {

/// Sends a state such as `READY=1` or `WATCHDOG=1` (see sd_notify(3)). It does nothing if no manager asked for them.
void notify_systemd(std::string_view state) noexcept;
/// Returns how long the manager waits for `WATCHDOG=1` before it ends the service, or nullopt without a watchdog.
[[nodiscard]] std::optional<Duration> systemd_watchdog_timeout() noexcept;

}  // namespace waybill::server
