#pragma once
// Both ends of /check, by which `waybill check --at` asks a running relay. Its parameters are the thresholds' flags.

#include "features/health/check_report.hpp"
#include "server/http_server.hpp"

namespace waybill::cli {

/// Throws ConfigError.
[[nodiscard]] CheckOptions parse_check_options(const server::Fields& query);
/// The status is 200 only while the check is OK, so that a monitor that reads no text can use the page.
[[nodiscard]] server::HttpResponse check_response(const CheckReport& report, bool is_json);
/// `address` is a relay's --listen, with or without `http://`. Throws ConfigError and StorageError.
[[nodiscard]] CheckReport ask_relay_to_check(std::string address, CheckOptions options);

}  // namespace waybill::cli
