#pragma once
// What systemd wants to hear from a service of Type=notify.

#include <optional>
#include <string_view>

#include "waybill/time.hpp"

namespace waybill::server {

/// `READY=1`, `STOPPING=1`, `WATCHDOG=1`, as sd_notify(3) lists them. Nothing happens when no manager asked for it.
void tell_service_manager(std::string_view state) noexcept;
/// The manager ends a service that has not said `WATCHDOG=1` for so long; nullopt: it does not watch.
[[nodiscard]] std::optional<Duration> watchdog_limit() noexcept;

}  // namespace waybill::server
