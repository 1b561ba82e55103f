#pragma once
// The first message of a service that runs this relay for its handlers: docs/contributing/handlers.md.

#include <string>
#include <string_view>

#include "waybill/routing.hpp"
#include "waybill/transports/detail/service_link.hpp"

namespace waybill::cli {

struct StartMessage {
  std::string store{};  ///< The URL has the login, the table and the options that the message names beside it.
  RoutePattern match{};
  bool create_tables{false};
  transports::ServiceHandlers handlers{};

  /// Throws ConfigError, which quotes no password.
  [[nodiscard]] static StartMessage parse(std::string_view line);
};

}  // namespace waybill::cli
