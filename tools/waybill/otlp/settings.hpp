#pragma once
// --otlp and OpenTelemetry's own environment variables. docs/tracing.md lists them.

#include <cstddef>
#include <map>
#include <optional>
#include <string>

#include "otlp/trace_context.hpp"
#include "waybill/time.hpp"

namespace waybill::otlp {

using NamedTexts = std::map<std::string, std::string>;

/// Where one signal goes.
struct Target {
  std::string url{};
  NamedTexts headers{};
  std::string ca_file{};
  std::string certificate_file{};
  std::string key_file{};
};

struct Settings {
  std::optional<Target> traces{};  ///< nullopt: not exported
  std::optional<Target> metrics{};
  NamedTexts resource{};
  Sampler sampler{};
  Duration timeout{std::chrono::seconds{10}};    ///< of a request
  Duration last_wait{std::chrono::seconds{2}};   ///< for all that is left at the end
  Duration span_delay{std::chrono::seconds{5}};  ///< until a batch goes that is not full
  Duration metric_interval{std::chrono::seconds{60}};
  std::size_t most_spans{16384};  ///< that wait
};

/// `flag` is a collector's base URL, or "env". Throws ConfigError, which never holds the value of a header.
[[nodiscard]] Settings read_settings(const std::string& flag);

}  // namespace waybill::otlp
