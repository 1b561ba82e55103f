#include "otlp/settings.hpp"

#include <strings.h>
#include <unistd.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <sstream>
#include <string_view>

#include "waybill/error.hpp"
#include "waybill/owner.hpp"
#include "waybill/quoting.hpp"
#include "waybill/url.hpp"

namespace waybill::otlp {
namespace {

std::string trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  text = text.substr(0, text.find_last_not_of(kBlanks) + 1);
  return std::string{text.substr(std::min(text.find_first_not_of(kBlanks), text.size()))};
}

/// Empty: not set.
std::string variable(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  return trimmed(value == nullptr ? "" : value);
}

bool variable_is(const std::string& name, const char* word) { return ::strcasecmp(variable(name).c_str(), word) == 0; }

/// The signal's own variable if that is set, else the one for all signals.
std::string exporter_variable(const std::string& signal, const char* what) {
  const std::string own = "OTEL_EXPORTER_OTLP_" + signal + "_" + what;
  return variable(own).empty() ? std::string{"OTEL_EXPORTER_OTLP_"} + what : own;
}

std::optional<double> number_in(const std::string& name, int least, int most) {
  const std::string text = variable(name);
  if (text.empty()) return std::nullopt;
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc{} && end == text.data() + text.size() && number >= least && number <= most) return number;
  throw ConfigError(name + ": '" + text + "' is no number from " + std::to_string(least) + " to " +
                    std::to_string(most));
}

Duration milliseconds_in(const std::string& name, Duration otherwise) {
  const auto number = number_in(name, 1, 86'400'000);
  return number ? std::chrono::milliseconds{static_cast<int>(*number)} : otherwise;
}

NamedTexts pairs_in(const std::string& name) {
  NamedTexts pairs;
  std::istringstream list{variable(name)};
  for (std::string pair; std::getline(list, pair, ',');) {
    if (trimmed(pair).empty()) continue;
    const std::size_t equals = pair.find('=');
    const std::string key = trimmed(pair.substr(0, equals));
    const auto value = percent_decode(trimmed(pair.substr(equals + 1)));
    if (equals == std::string::npos || key.empty() || key.find_first_of(": ") != std::string::npos || !value ||
        printable_line(key + *value) != key + *value)
      throw ConfigError(name + ": write NAME=VALUE,NAME=VALUE with printable values, in which %2C is a comma");
    pairs[key] = *value;
  }
  return pairs;
}

std::string file_in(const std::string& name) {
  std::string path = variable(name);
  if (!path.empty() && ::access(path.c_str(), R_OK) != 0) throw ConfigError(name + ": can't read '" + path + "'");
  return path;
}

/// `path` is added to the URL's own, unless it is empty.
std::string collector_url(const std::string& text, std::string_view path) {
  if ((!text.starts_with("http://") && !text.starts_with("https://")) || Url::parse(text).host.empty())
    throw ConfigError("--otlp: '" + redact_url(text) + "' is no collector's URL, such as http://localhost:4318");
  if (path.empty()) return text;
  const std::size_t query = std::min(text.find('?'), text.size());
  std::string base = text.substr(0, query);
  if (base.ends_with('/')) base.pop_back();
  if (base.ends_with("/v1/traces") || base.ends_with("/v1/metrics"))
    throw ConfigError("--otlp: give the collector's URL without /v1/traces or /v1/metrics, which are added");
  return base.append(path).append(text, query);
}

/// Empty: the environment has none for this signal.
std::string url_in_environment(const std::string& signal, std::string_view path) {
  const std::string name = exporter_variable(signal, "ENDPOINT");
  if (variable(name).empty()) return {};
  if (const std::string protocol = exporter_variable(signal, "PROTOCOL"); variable_is(protocol, "grpc"))
    throw ConfigError(protocol + " is grpc, but waybill speaks OTLP/HTTP: say --otlp http://HOST:4318");
  return collector_url(variable(name), name == "OTEL_EXPORTER_OTLP_ENDPOINT" ? path : "");
}

std::optional<Target> target_of(const std::string& signal, std::string_view path, const std::string& flag) {
  if (variable_is("OTEL_SDK_DISABLED", "true") || variable_is("OTEL_" + signal + "_EXPORTER", "none"))
    return std::nullopt;
  Target target;
  target.url = flag == "env" ? url_in_environment(signal, path) : collector_url(flag, path);
  if (target.url.empty()) return std::nullopt;
  target.headers = pairs_in(exporter_variable(signal, "HEADERS"));
  target.ca_file = file_in(exporter_variable(signal, "CERTIFICATE"));
  target.certificate_file = file_in(exporter_variable(signal, "CLIENT_CERTIFICATE"));
  target.key_file = file_in(exporter_variable(signal, "CLIENT_KEY"));
  return target;
}

Sampler sampler_in_environment() {
  constexpr std::string_view kParentBased = "parentbased_";
  const std::string name = variable("OTEL_TRACES_SAMPLER");
  if (name.empty()) return {};
  const bool follows = name.starts_with(kParentBased);
  const std::string root = name.substr(follows ? kParentBased.size() : 0);
  if (root == "always_on") return {follows, 1};
  if (root == "always_off") return {follows, 0};
  if (root == "traceidratio") return {follows, number_in("OTEL_TRACES_SAMPLER_ARG", 0, 1).value_or(1)};
  throw ConfigError("OTEL_TRACES_SAMPLER: '" + name +
                    "' is not always_on, always_off or traceidratio, each also with parentbased_ in front");
}

}  // namespace

Settings read_settings(const std::string& flag) {
  Settings settings;
  settings.traces = target_of("TRACES", "/v1/traces", flag);
  settings.metrics = target_of("METRICS", "/v1/metrics", flag);
  settings.resource = pairs_in("OTEL_RESOURCE_ATTRIBUTES");
  if (const std::string name = variable("OTEL_SERVICE_NAME"); !name.empty()) settings.resource["service.name"] = name;
  settings.resource.emplace("service.name", "waybill");
  settings.resource.emplace("service.instance.id", unique_owner());  // keeps the counters of two relays apart
  settings.sampler = sampler_in_environment();
  settings.timeout = milliseconds_in("OTEL_EXPORTER_OTLP_TIMEOUT", settings.timeout);
  settings.last_wait = milliseconds_in("OTEL_EXPORTER_OTLP_TIMEOUT", settings.last_wait);
  settings.span_delay = milliseconds_in("OTEL_BSP_SCHEDULE_DELAY", settings.span_delay);
  settings.metric_interval = milliseconds_in("OTEL_METRIC_EXPORT_INTERVAL", settings.metric_interval);
  if (const auto most = number_in("OTEL_BSP_MAX_QUEUE_SIZE", 1, 1'000'000))
    settings.most_spans = static_cast<std::size_t>(*most);
  return settings;
}

}  // namespace waybill::otlp
