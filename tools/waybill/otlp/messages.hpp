#pragma once
// Builds the requests of the OpenTelemetry protocol (OTLP) in its JSON encoding. That is Protobuf's JSON mapping, but
// with ids in hexadecimal and enumerations as numbers.

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "metrics/prometheus.hpp"
#include "otlp/settings.hpp"
#include "otlp/trace_context.hpp"

namespace waybill::otlp {

enum class Operation { append, claim, deliver };

struct TimeRange {
  Timestamp start{};
  Timestamp end{};
};

/// What one call did with one event. It has neither payload nor headers, so the limits of an event bound its size.
struct Span {
  Operation operation{};
  TraceContext context{};
  TimeRange period{};
  std::string event_no{};
  std::string event_type{};
  std::string topic{};
  std::string route{};
  std::int64_t batch_size{0};  ///< So many events went in the same call.
  std::int64_t attempt{0};     ///< The attempt counts from 1, and is 0 before the first attempt.
  std::string_view outcome{};  ///< The text must have static lifetime.
  bool failed{false};
  std::string reason{};
};

/// Returns an ExportTraceServiceRequest. The spans get their ids here: to try again, send the same text.
[[nodiscard]] std::string traces_message(const StringMap& resource, std::span<const Span> spans);
/// Returns an ExportMetricsServiceRequest, cumulative over the period.
[[nodiscard]] std::string metrics_message(const StringMap& resource, const server::MetricsPage& page, TimeRange period);
/// Returns what a successful answer says about a rejected part, or an empty text.
[[nodiscard]] std::string partial_failure(std::string_view answer);

}  // namespace waybill::otlp
