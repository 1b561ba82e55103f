// Finds the W3C trace context of an event, and decides whether its trace is sampled.

#include "otlp/trace_context.hpp"

#include <algorithm>
#include <charconv>
#include <limits>
#include <string_view>
#include <utility>

#include "waybill/json.hpp"

namespace waybill::otlp {
namespace {

constexpr std::size_t kMaxTracestateBytes = 512;  ///< The standard asks that this much be passed on.

/// Reads at most 16 hexadecimal digits, which the standard has in lower case only.
std::optional<std::uint64_t> read_hex(std::string_view digits) {
  const auto is_digit = [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); };
  if (!std::all_of(digits.begin(), digits.end(), is_digit)) return std::nullopt;
  std::uint64_t value = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), value, 16);
  return value;
}

/// Reads a bare trace id of 32 hexadecimal digits. It has no flags, and counts as sampled, as it does in the
/// traceparent header that the HTTP transport makes of it.
std::optional<TraceContext> read_trace_id(std::string_view text) {
  if (text.size() != 32) return std::nullopt;
  const auto trace_id_high = read_hex(text.substr(0, 16));
  const auto trace_id_low = read_hex(text.substr(16));
  if (!trace_id_high || !trace_id_low || (*trace_id_high | *trace_id_low) == 0) return std::nullopt;
  return TraceContext{*trace_id_high, *trace_id_low, 0, true, {}};
}

/// VERSION-TRACE-PARENT-FLAGS, of 2, 32, 16 and 2 digits. Versions after 00 may have further fields.
std::optional<TraceContext> read_traceparent(std::string_view text) {
  if (text.size() < 55 || text[2] != '-' || text[35] != '-' || text[52] != '-') return std::nullopt;
  const std::uint64_t version = read_hex(text.substr(0, 2)).value_or(0xFF);
  if (version == 0xFF || (text.size() > 55 && (version == 0 || text[55] != '-'))) return std::nullopt;
  auto context = read_trace_id(text.substr(3, 32));
  const std::uint64_t parent_span_id = read_hex(text.substr(36, 16)).value_or(0);
  const auto flags = read_hex(text.substr(53, 2));
  if (!context || parent_span_id == 0 || !flags) return std::nullopt;
  context->parent_span_id = parent_span_id;
  context->sampled = (*flags & 1U) != 0;
  return context;
}

std::optional<TraceContext> context_in_headers(std::string_view headers) {
  if (headers.find("traceparent") == std::string_view::npos) return std::nullopt;
  std::optional<TraceContext> context;
  std::string state;
  for (const auto& [name, value] : json_fields(headers, std::numeric_limits<std::size_t>::max())) {
    if (!value.starts_with('"')) continue;
    if (name == "traceparent") context = read_traceparent(json_unquote(value));
    if (name == "tracestate") state = json_unquote(value);
  }
  if (context && state.size() <= kMaxTracestateBytes) context->tracestate = std::move(state);
  return context;
}

/// A step of SplitMix64. std::hash may differ between the machines that share a store.
std::uint64_t splitmix64(std::uint64_t value) {
  value += 0x9E3779B97F4A7C15U;
  value = (value ^ (value >> 30U)) * 0xBF58476D1CE4E5B9U;
  value = (value ^ (value >> 27U)) * 0x94D049BB133111EBU;
  return value ^ (value >> 31U);
}

}  // namespace

/// Uses the event's traceparent header, or else its trace_id. An event with neither gets a trace id that is hashed from
/// its row's id and its event number, so that every process arrives at the same one.
TraceContext trace_context_of(const EventContent& event, std::int64_t id) {
  std::optional<TraceContext> context;
  if (event.event_headers) context = context_in_headers(*event.event_headers);
  if (!context && event.trace_id) context = read_traceparent(*event.trace_id);
  if (!context && event.trace_id) context = read_trace_id(*event.trace_id);
  if (context) return std::move(*context);
  const std::uint64_t trace_id_high = splitmix64(static_cast<std::uint64_t>(id));
  std::uint64_t trace_id_low = trace_id_high;
  for (const char c : event.event_no) trace_id_low = splitmix64(trace_id_low ^ static_cast<unsigned char>(c));
  return {trace_id_high | 1U, trace_id_low, 0, std::nullopt, {}};
}

bool Sampler::should_sample(const TraceContext& context) const noexcept {
  if (follows_parent && context.sampled) return *context.sampled;
  constexpr std::uint64_t kRandomPart = std::uint64_t{1} << 56U;  // The last seven bytes of an id are random.
  return context.trace_id_low % kRandomPart < static_cast<std::uint64_t>(ratio * static_cast<double>(kRandomPart));
}

}  // namespace waybill::otlp
