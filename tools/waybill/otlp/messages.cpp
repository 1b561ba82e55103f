// Serializes spans and metrics as OTLP requests in JSON.

#include "otlp/messages.hpp"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <random>
#include <utility>

#include "core/internal/redaction.hpp"
#include "waybill/json.hpp"

namespace waybill::otlp {
namespace {

using Json = nlohmann::json;
using server::MetricsPage;

/// A collector refuses a whole request for one byte that is not UTF-8.
std::string to_valid_utf8_json(const Json& value) { return value.dump(-1, ' ', false, Json::error_handler_t::replace); }

std::string nanoseconds_of(Timestamp time) { return std::to_string(time.time_since_epoch().count() * 1000); }

template <class Pairs>
Json attributes_of(const Pairs& pairs) {
  Json list = Json::array();
  for (const auto& [key, value] : pairs) list.push_back({{"key", key}, {"value", {{"stringValue", value}}}});
  return list;
}

/// Wraps spans or metrics in OTLP's envelope of one resource and one scope. `signal` is "Spans" or "Metrics", and
/// `member` is the finished JSON member, such as `"spans":[…]`.
std::string export_request_json(const std::string& signal, const StringMap& resource, const std::string& member) {
  return R"({"resource)" + signal + R"(":[{"resource":{"attributes":)" + to_valid_utf8_json(attributes_of(resource)) +
         R"(},"scope)" + signal + R"(":[{"scope":{"name":"waybill"},)" + member + "}]}]}";
}

// Spans are written as text, without a tree: there are two for each event, and the workers need the processor.

void append_json_string(std::string& out, std::string_view text) {
  if (std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; }))
    out.append(1, '"').append(text).append(1, '"');
  else
    out += to_valid_utf8_json(std::string{text});
}

void append_hex(std::string& out, std::uint64_t value) {
  for (unsigned shift = 64; shift > 0; shift -= 4) out += "0123456789abcdef"[(value >> (shift - 4)) & 15U];
}

void append_attribute(std::string& out, std::string_view key, std::string_view text) {
  if (text.empty()) return;
  append_json_string(out.append(R"(,{"key":")").append(key).append(R"(","value":{"stringValue":)"), text);
  out += "}}";
}

void append_attribute(std::string& out, std::string_view key, std::int64_t number) {
  if (number == 0) return;
  out.append(R"(,{"key":")").append(key).append(R"(","value":{"intValue":")").append(std::to_string(number));
  out += R"("}})";
}

struct OperationNames {
  std::string_view name;
  std::string_view type;       ///< The semantic conventions for messaging define it.
  std::string_view span_kind;  ///< SpanKind: 3 client, 4 producer
};
constexpr std::array<OperationNames, 3> kOperations{
    {{"append", "send", "4"}, {"claim", "receive", "3"}, {"deliver", "send", "3"}}};

void append_span(std::string& out, const Span& span, std::uint64_t id) {
  const OperationNames& operation = kOperations[static_cast<std::size_t>(span.operation)];
  append_hex(out.append(R"({"traceId":")"), span.context.trace_id_high);
  append_hex(out, span.context.trace_id_low);
  append_hex(out.append(R"(","spanId":")"), id);
  if (span.context.parent_span_id != 0) append_hex(out.append(R"(","parentSpanId":")"), span.context.parent_span_id);
  out.append(R"(","startTimeUnixNano":")").append(nanoseconds_of(span.period.start));
  out.append(R"(","endTimeUnixNano":")").append(nanoseconds_of(span.period.end));
  out.append(R"(","kind":)").append(operation.span_kind);
  append_json_string(out.append(R"(,"name":)"),
                     std::string{operation.name} + (span.topic.empty() ? "" : " ") + span.topic);
  if (!span.context.tracestate.empty()) append_json_string(out.append(R"(,"traceState":)"), span.context.tracestate);
  if (span.failed) {
    append_json_string(out.append(R"(,"status":{"code":2,"message":)"), without_secrets(span.reason));
    out += '}';
  }
  out += R"(,"attributes":[{"key":"messaging.system","value":{"stringValue":"waybill"}})";
  append_attribute(out, "messaging.operation.name", operation.name);
  append_attribute(out, "messaging.operation.type", operation.type);
  append_attribute(out, "messaging.message.id", span.event_no);
  append_attribute(out, "messaging.destination.name", span.topic);
  append_attribute(out, "waybill.event_type", span.event_type);
  append_attribute(out, "waybill.route", span.route);
  append_attribute(out, "waybill.batch", span.batch_size);
  append_attribute(out, "waybill.attempt", span.attempt);
  append_attribute(out, "waybill.outcome", span.outcome);
  if (span.failed) append_attribute(out, "error.type", span.outcome);
  out += "]}";
}

Json data_point_of(const MetricsPage::Sample& sample, TimeRange period) {
  return {{"attributes", attributes_of(sample.labels)},
          {"startTimeUnixNano", nanoseconds_of(period.start)},
          {"timeUnixNano", nanoseconds_of(period.end)}};
}

Json number_points(const MetricsPage::Family& family, TimeRange period) {
  Json points = Json::array();
  for (const MetricsPage::Sample& sample : family.samples)
    points.emplace_back(data_point_of(sample, period))["asDouble"] = sample.value;
  return points;
}

/// Converts Prometheus histograms to OTLP data points. The samples of each come as `_bucket`s, then `_sum`, and last
/// `_count`, which completes the point. A bucket of Prometheus includes those below it; one of OTLP does not, and the
/// last has no bound.
Json histogram_points(const MetricsPage::Family& family, TimeRange period) {
  Json points = Json::array();
  Json point = Json::object();
  std::uint64_t below = 0;
  for (const MetricsPage::Sample& sample : family.samples) {
    if (sample.suffix == "_bucket") {
      const auto count = static_cast<std::uint64_t>(sample.value);
      point["bucketCounts"].push_back(std::to_string(count - std::exchange(below, count)));
      for (const auto& [name, bound] : sample.labels)
        if (name == "le" && bound != "+Inf") point["explicitBounds"].push_back(std::stod(bound));
    } else if (sample.suffix == "_sum") {
      point["sum"] = sample.value;
    } else {
      point["count"] = std::to_string(std::exchange(below, 0));
      point.update(data_point_of(sample, period));
      points.push_back(std::exchange(point, Json::object()));
    }
  }
  return points;
}

Json metric_of(const MetricsPage::Family& family, TimeRange period) {
  constexpr int kCumulative = 2;
  Json metric{{"name", family.name}, {"description", family.help}};
  switch (family.type) {
    case MetricsPage::Type::counter:
      metric["sum"] = {{"dataPoints", number_points(family, period)},
                       {"aggregationTemporality", kCumulative},
                       {"isMonotonic", true}};
      break;
    case MetricsPage::Type::gauge:
      metric["gauge"]["dataPoints"] = number_points(family, period);
      break;
    case MetricsPage::Type::histogram:
      metric["histogram"] = {{"dataPoints", histogram_points(family, period)}, {"aggregationTemporality", kCumulative}};
      break;
  }
  return metric;
}

}  // namespace

std::string traces_message(const StringMap& resource, std::span<const Span> spans) {
  std::random_device seed;
  std::mt19937_64 chance{std::uint64_t{seed()} << 32U | seed()};
  std::string out = R"("spans":[)";
  for (const Span& span : spans) {
    if (out.back() != '[') out += ',';
    append_span(out, span, chance() | 1U);  // 0 is not a valid id.
  }
  return export_request_json("Spans", resource, out += ']');
}

std::string metrics_message(const StringMap& resource, const MetricsPage& page, TimeRange period) {
  Json metrics = Json::array();
  for (const MetricsPage::Family& family : page.families())
    if (!family.samples.empty()) metrics.push_back(metric_of(family, period));
  return export_request_json("Metrics", resource, R"("metrics":)" + to_valid_utf8_json(metrics));
}

/// A collector may answer 2xx and yet reject part of a request. Returns the answer's `partialSuccess` object if it
/// counts anything as rejected, and otherwise an empty text.
std::string partial_failure(std::string_view answer) {
  constexpr std::size_t kMaxJsonFields = 16;
  for (const auto& [name, part] : json_fields(answer, kMaxJsonFields))
    for (const auto& [key, count] : json_fields(part, kMaxJsonFields))
      if (name == "partialSuccess" && key.starts_with("rejected") && count != "0" && count != R"("0")")
        return std::string{part};
  return {};
}

}  // namespace waybill::otlp
