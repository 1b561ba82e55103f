// Reads the OpenTelemetry settings from `--otlp` and from the standard OTEL_* environment variables.

#include "otlp/settings.hpp"

#include <unistd.h>

#include <charconv>
#include <cstdlib>
#include <limits>
#include <set>

#include "core/internal/choice.hpp"
#include "core/internal/owner.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"
#include "waybill/url.hpp"

namespace waybill::otlp {
namespace {

/// Collects what is wrong with the variables. Both signals may read the same one, which is then reported once.
using VariableWarnings = std::set<std::string>;

/// Returns an empty text if the variable is not set.
std::string env_value(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  return std::string{detail::trim(value == nullptr ? "" : value)};
}

/// Returns the name of the signal's own variable if that is set, else of the one for all signals.
std::string exporter_variable_name(const std::string& signal, const char* what) {
  const std::string own = "OTEL_EXPORTER_OTLP_" + signal + "_" + what;
  return env_value(own).empty() ? std::string{"OTEL_EXPORTER_OTLP_"} + what : own;
}

std::string_view env_choice(const std::string& name, std::string_view choices, VariableWarnings& faults) {
  const std::string text = env_value(name);
  const std::string_view word = detail::find_choice(text, choices);
  if (word.empty() && !text.empty())
    faults.insert(name + " is ignored: '" + text + "' is not supported, only " + std::string{choices});
  return word;
}

std::optional<double> env_number(const std::string& name, int least, int most, VariableWarnings& faults) {
  const std::string text = env_value(name);
  if (text.empty()) return std::nullopt;
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc{} && end == text.data() + text.size() && number >= least && number <= most) return number;
  faults.insert(name + " is ignored: '" + text + "' is not a number from " + std::to_string(least) + " to " +
                std::to_string(most));
  return std::nullopt;
}

Duration env_milliseconds(const std::string& name, int least, Duration otherwise, VariableWarnings& faults) {
  const auto number = env_number(name, least, std::numeric_limits<int>::max(), faults);
  return number ? std::chrono::milliseconds{static_cast<int>(*number)} : otherwise;
}

StringMap env_key_values(const std::string& name, VariableWarnings& faults) {
  StringMap pairs;
  const std::string list = env_value(name);
  for (const std::string_view pair : detail::split_at(',', list)) {
    if (detail::trim(pair).empty()) continue;
    const std::size_t equals = pair.find('=');
    const std::string key{detail::trim(pair.substr(0, equals))};
    const auto value = percent_decode(detail::trim(pair.substr(equals + 1)));
    if (equals == std::string::npos || key.empty() || key.find_first_of(": ") != std::string::npos || !value ||
        printable_line(key + *value) != key + *value) {
      faults.insert(name + " is ignored: write NAME=VALUE,NAME=VALUE with printable values, and %2C for a comma");
      return {};
    }
    pairs[key] = *value;
  }
  return pairs;
}

/// A file that can't be read stays named, so that the export fails rather than trust the system's authorities.
std::string env_file_path(const std::string& name, const std::string& url, VariableWarnings& faults) {
  std::string path = env_value(name);
  if (path.empty()) return path;
  if (!url.starts_with("https://"))
    faults.insert(name + " is ignored: the collector's URL does not begin with https://");
  else if (::access(path.c_str(), R_OK) != 0)
    faults.insert(name + ": can't read '" + path + "', so the export will fail");
  return path;
}

/// Adds `path` to the URL's own. Throws ConfigError, whose text begins with `origin`.
std::string collector_url(const std::string& text, std::string_view path, const std::string& origin) {
  if ((!text.starts_with("http://") && !text.starts_with("https://")) || Url::parse(text).host.empty())
    throw ConfigError(origin + ": '" + redact_url(text) + "' is not a collector's URL, such as http://localhost:4318");
  if (path.empty()) return text;
  const std::size_t query = std::min(text.find('?'), text.size());
  std::string base = text.substr(0, query);
  if (base.ends_with('/')) base.pop_back();
  if (base.ends_with("/v1/traces") || base.ends_with("/v1/metrics"))
    throw ConfigError(origin + ": give the collector's URL without /v1/traces or /v1/metrics, which are added");
  return base.append(path).append(text, query);
}

/// Returns an empty text if the environment has no valid URL for this signal. As the OpenTelemetry specification says,
/// `path` is added to the general endpoint but not to a signal's own. The protocol is read only to warn of an
/// unsupported one, since the requests are always JSON.
std::string url_in_environment(const std::string& signal, std::string_view path, VariableWarnings& faults) try {
  const std::string name = exporter_variable_name(signal, "ENDPOINT");
  if (env_value(name).empty()) return {};
  (void)env_choice(exporter_variable_name(signal, "PROTOCOL"), "http/json|http/protobuf", faults);
  return collector_url(env_value(name), name == "OTEL_EXPORTER_OTLP_ENDPOINT" ? path : "", name + " is ignored");
} catch (const ConfigError& error) {
  faults.insert(error.what());
  return {};
}

/// Returns where to send a signal ("TRACES" or "METRICS"), or nullopt if it is turned off or has no URL. `flag` is the
/// value of --otlp: the collector's URL, or `env` to take that from the environment.
std::optional<CollectorEndpoint> collector_endpoint_of(const std::string& signal, std::string_view path,
                                                       const std::string& flag, VariableWarnings& faults) {
  if (env_choice("OTEL_SDK_DISABLED", "true|false", faults) == "true" ||
      env_choice("OTEL_" + signal + "_EXPORTER", "otlp|none", faults) == "none")
    return std::nullopt;
  const std::string url = detail::find_choice(flag, "env").empty() ? collector_url(flag, path, "--otlp")
                                                                   : url_in_environment(signal, path, faults);
  if (url.empty()) return std::nullopt;
  const auto file = [&](const char* what) { return env_file_path(exporter_variable_name(signal, what), url, faults); };
  return CollectorEndpoint{url, env_key_values(exporter_variable_name(signal, "HEADERS"), faults), file("CERTIFICATE"),
                           file("CLIENT_CERTIFICATE"), file("CLIENT_KEY")};
}

Sampler sampler_in_environment(VariableWarnings& faults) {
  const std::string_view name = env_choice(
      "OTEL_TRACES_SAMPLER",
      "always_on|always_off|traceidratio|parentbased_always_on|parentbased_always_off|parentbased_traceidratio",
      faults);
  if (name.empty()) return {};
  const bool follows = name.starts_with("parentbased_");
  if (name.ends_with("ratio")) return {follows, env_number("OTEL_TRACES_SAMPLER_ARG", 0, 1, faults).value_or(1)};
  return {follows, name.ends_with("_on") ? 1.0 : 0.0};
}

}  // namespace

Settings read_settings(const std::string& flag, const LogSink& log) {
  VariableWarnings faults;
  Settings settings{collector_endpoint_of("TRACES", "/v1/traces", flag, faults),
                    collector_endpoint_of("METRICS", "/v1/metrics", flag, faults),
                    env_key_values("OTEL_RESOURCE_ATTRIBUTES", faults), sampler_in_environment(faults)};
  if (const std::string name = env_value("OTEL_SERVICE_NAME"); !name.empty()) settings.resource["service.name"] = name;
  settings.resource.emplace("service.name", "waybill");
  settings.resource.emplace("service.instance.id", unique_owner());  // The id keeps the counters of two relays apart.
  settings.timeout = env_milliseconds("OTEL_EXPORTER_OTLP_TIMEOUT", 0, settings.timeout, faults);
  if (settings.timeout > Duration{0})  // Requests may have no time limit, but the process must be able to end.
    settings.shutdown_flush_timeout =
        env_milliseconds("OTEL_EXPORTER_OTLP_TIMEOUT", 0, settings.shutdown_flush_timeout, faults);
  settings.span_batch_delay = env_milliseconds("OTEL_BSP_SCHEDULE_DELAY", 1, settings.span_batch_delay, faults);
  settings.metric_interval = env_milliseconds("OTEL_METRIC_EXPORT_INTERVAL", 1, settings.metric_interval, faults);
  if (const auto most = env_number("OTEL_BSP_MAX_QUEUE_SIZE", 1, 1'000'000, faults))
    settings.max_queued_spans = static_cast<std::size_t>(*most);
  for (const std::string& fault : faults) log(LogLevel::warning, fault);
  return settings;
}

}  // namespace waybill::otlp
