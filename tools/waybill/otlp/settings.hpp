#pragma once
// --otlp and OpenTelemetry's own environment variables. docs/operating/tracing.md lists them.

#include <cstddef>
#include <map>
#include <optional>
#include <string>

#include "otlp/trace_context.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/time.hpp"

namespace waybill::otlp {

using StringMap = std::map<std::string, std::string>;

/// Says where one signal goes.
struct CollectorEndpoint {
  std::string url{};
  StringMap headers{};
  std::string ca_file{};
  std::string certificate_file{};
  std::string key_file{};
};

struct Settings {
  std::optional<CollectorEndpoint> traces{};  ///< A signal without a target is not exported.
  std::optional<CollectorEndpoint> metrics{};
  StringMap resource{};
  Sampler sampler{};
  Duration timeout{std::chrono::seconds{10}};                ///< The time-out limits a request; zero means no limit.
  Duration shutdown_flush_timeout{std::chrono::seconds{2}};  ///< The wait limits the last export at exit.
  Duration span_batch_delay{std::chrono::seconds{5}};        ///< A partial batch waits this long.
  Duration metric_interval{std::chrono::seconds{60}};
  std::size_t max_queued_spans{16384};  ///< The queue holds so many spans.
};

/// `flag` is a collector's base URL, or "env". Throws ConfigError if it is neither. An invalid variable is logged as a
/// warning, never with the value of a header, and counts as unset, as OpenTelemetry's specification requires.
[[nodiscard]] Settings read_settings(const std::string& flag, const LogSink& log);

}  // namespace waybill::otlp
