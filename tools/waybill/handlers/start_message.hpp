#pragma once
// The first message that an application (the "service") sends to the relay which it has started as its child process.
// It names the store, and the event types that the application has handlers for. See docs/contributing/handlers.md.

#include <string>
#include <string_view>
#include <vector>

#include "transports/internal/service_link.hpp"
#include "waybill/routing.hpp"

namespace waybill::cli {

struct StartMessage {
  std::string store_url{};  ///< The URL has the login, the table and the options that the message names beside it.
  RoutePattern route_pattern{};
  bool create_tables{false};
  transports::ServiceHandlers handlers{};  ///< A drain may have none, and then only prepares the tables.
  bool drain{false};                       ///< The package expects the relay to end by itself, and will not restart it.
  std::string driver_url{};                ///< The URL as it was given, with the options that only its driver knows.
  std::vector<std::string> inbox_names{};

  /// Throws ConfigError, which quotes no password.
  [[nodiscard]] static StartMessage parse(std::string_view line);
};

}  // namespace waybill::cli
