// Both ends of a relay's /check page: the response, and the client with which `waybill check --at` fetches it.

#include "relay/check_page.hpp"

#include "api/parameters.hpp"
#include "core/internal/text.hpp"
#include "core/internal/wording.hpp"
#include "output/text.hpp"
#include "server/http_get.hpp"

namespace waybill::cli {
namespace {

/// Monitoring systems usually give a plug-in ten seconds.
constexpr Duration kCheckTimeout = std::chrono::seconds{9};

void read_threshold(const server::Fields& query, const char* name, std::size_t& value) {
  value = api::read_number(query, name, {0, SIZE_MAX, value});
}

void read_threshold(const server::Fields& query, const char* name, Duration& value) {
  const std::optional<std::string> text = api::read_text(query, name);
  const std::optional<Duration> given = text ? parse_duration(*text) : value;
  if (!given) throw ConfigError(std::string{"parameter "} + name + ": must be a duration such as 30s or 5m");
  value = *given;
}

std::string threshold_text(std::size_t value) { return std::to_string(value); }
std::string threshold_text(Duration value) { return format_duration(value); }

}  // namespace

CheckOptions parse_check_options(const server::Fields& query) {
  CheckOptions options;
  std::vector<std::string> names{"json"};
  options.for_each_threshold([&](const char* name, auto& value, const char* /*help*/) {
    names.emplace_back(name);
    read_threshold(query, name, value);
  });
  check_parameters(query, names);
  options.json = api::read_flag(query, "json");
  return options;
}

server::HttpResponse check_response(const CheckReport& report, bool is_json) {
  server::HttpResponse response{report.exit_status == 0 ? 200U : 503U, report.line + "\n"};
  if (is_json) response.content_type = "application/json";
  response.headers = {{kCheckStatusHeader, std::to_string(report.exit_status)}, {"Cache-Control", "no-store"}};
  return response;
}

CheckReport ask_relay_to_check(std::string address, CheckOptions options) {
  if (constexpr std::string_view kScheme = "http://"; address.starts_with(kScheme)) address.erase(0, kScheme.size());
  if (address.ends_with('/')) address.pop_back();
  std::string target = options.json ? "/check?json=true" : "/check?json=false";
  options.for_each_threshold([&](const char* name, auto value, const char* /*help*/) {
    target.append("&").append(name).append("=").append(threshold_text(value));
  });
  const server::HttpResponse response = server::http_get(server::ListenAddress::parse(address), target, kCheckTimeout);
  const std::string line = response.body.substr(0, response.body.find('\n'));
  for (const auto& [name, value] : response.headers)
    if (detail::folded(name) == detail::folded(kCheckStatusHeader) && (value == "0" || value == "1" || value == "2"))
      return {value[0] - '0', options.json ? line : safe_text(line)};
  constexpr std::size_t kMostShown = 200;
  throw StorageError(ErrorCode::unavailable, address + " answers /check with HTTP " + std::to_string(response.status) +
                                                 ": " + safe_text(line.substr(0, kMostShown)));
}

}  // namespace waybill::cli
