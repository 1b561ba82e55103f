#include "waybill/limits.hpp"

#include <array>
#include <cstdint>
#include <cstring>
#include <functional>

#include "base/utf8.hpp"
#include "core/internal/byte_scan.hpp"
#include "core/internal/checked_event.hpp"
#include "engine/codec/envelope.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"
#include "waybill/scheduled_change.hpp"

namespace waybill {
namespace {

std::string_view view(const std::optional<std::string>& text) { return text ? std::string_view{*text} : ""; }

constexpr std::array<FieldLimit, 10> kFieldLimits{{
    {"event_no", 64, true, [](const EventContent& event) -> std::string_view { return event.event_no; }},
    {"aggregate_type", 64, true, [](const EventContent& event) -> std::string_view { return event.aggregate_type; }},
    {"aggregate_id", 64, true, [](const EventContent& event) -> std::string_view { return event.aggregate_id; }},
    {"event_type", 64, true, [](const EventContent& event) -> std::string_view { return event.event_type; }},
    {"event_source", 64, true, [](const EventContent& event) -> std::string_view { return event.event_source; }},
    {"publish_channel", 32, true, [](const EventContent& event) -> std::string_view { return event.publish_channel; }},
    {"topic", 128, false, [](const EventContent& event) { return view(event.topic); }},
    {"routing_key", 128, false, [](const EventContent& event) { return view(event.routing_key); }},
    {"trace_id", 128, false, [](const EventContent& event) { return view(event.trace_id); }},
    {"remark", 500, false, [](const EventContent& event) { return view(event.remark); }},
}};

// MySQL's DATETIME.
constexpr Timestamp kEndOfStorableTime = std::chrono::sys_days{std::chrono::year{10000} / 1 / 1};

FieldError error_in(std::string_view field, std::string_view what) {
  return {std::string{field}, std::string{field}.append(" ").append(what)};
}

FieldError content_error(std::string_view field, std::string_view value, const std::string& what) {
  return error_in(field, what + " (" + std::to_string(value.size()) + " bytes)");
}

FieldError length_error(std::string_view field, std::size_t length, const char* unit, std::size_t limit) {
  return error_in(field, "is " + std::to_string(length) + " " + unit + " long, the limit is " + std::to_string(limit));
}

bool is_plainly_valid(const FieldLimit& limit, std::string_view value) {
  return value.empty() ? !limit.required : value.size() <= limit.max_characters && detail::is_plain_ascii(value);
}

std::optional<FieldError> text_error(const FieldLimit& limit, std::string_view value) {
  if (value.empty() && limit.required) return error_in(limit.column, "is required and must not be empty");
  const std::optional<std::size_t> length = utf8_length(value);
  if (!length.has_value()) return content_error(limit.column, value, "is not valid UTF-8");
  if (*length > limit.max_characters) return length_error(limit.column, *length, "characters", limit.max_characters);
  // C interfaces of the stores and destinations would cut the text there.
  if (value.find('\0') != std::string_view::npos) return content_error(limit.column, value, "holds a NUL character");
  return std::nullopt;
}

std::optional<FieldError> time_error(std::string_view field, const std::optional<Timestamp>& time) {
  if (!time.has_value() || (*time >= kFirstStorableTime && *time < kEndOfStorableTime)) return std::nullopt;
  return error_in(field, "is outside the years 1000 to 9999");
}

/// Most text is ASCII, which is counted eight characters at a time.
bool has_eight_ascii(std::string_view text, std::size_t at) noexcept {
  constexpr std::uint64_t kHighBits = 0x8080808080808080U;
  std::uint64_t eight = kHighBits;
  if (text.size() - at >= sizeof eight) std::memcpy(&eight, text.data() + at, sizeof eight);
  return (eight & kHighBits) == 0;
}

/// Everything that needs no parsing.
std::optional<FieldError> cheap_violation(const NewEvent& event, const Limits& limits) {
  for (const FieldLimit& limit : kFieldLimits)
    if (const std::string_view value = limit.get(event); !is_plainly_valid(limit, value))
      if (auto error = text_error(limit, value)) return error;
  if (event.id && *event.id < 1) return error_in("id", "is " + std::to_string(*event.id) + ", the smallest value is 1");
  if (event.max_retry_count < 0)
    return error_in("max_retry_count", "is " + std::to_string(event.max_retry_count) + ", the smallest value is 0");
  if (auto error = time_error("next_retry_time", event.next_retry_time)) return error;
  if (auto error = time_error("create_time", event.create_time)) return error;
  if (event.event_payload.empty()) return error_in("event_payload", "is required and must not be empty");
  if (event.event_payload.size() > limits.max_payload_bytes)
    return length_error("event_payload", event.event_payload.size(), "bytes", limits.max_payload_bytes);
  if (event.event_headers && event.event_headers->size() > limits.max_headers_bytes)
    return length_error("event_headers", event.event_headers->size(), "bytes", limits.max_headers_bytes);
  return std::nullopt;
}

thread_local const detail::CheckedBatch* proven_batch = nullptr;

bool is_in_proven_batch(const NewEvent& event) {
  if (proven_batch == nullptr) return false;
  const std::span<const NewEvent> events = proven_batch->events();
  return !std::less{}(&event, events.data()) && std::less{}(&event, events.data() + events.size());
}

std::optional<FieldError> first_violation(const NewEvent& event, const Limits& limits, bool is_payload_json) {
  if (auto error = cheap_violation(event, limits)) return error;
  if (const auto fault = is_payload_json ? std::nullopt : json_fault(event.event_payload, kMaxJsonDepth))
    return content_error("event_payload", event.event_payload, "is " + *fault);
  try {
    static_cast<void>(binary_body(event.event_payload));
  } catch (const InvalidEvent& error) {
    return FieldError{"event_payload", error.what()};
  }
  if (!event.event_headers.has_value()) return std::nullopt;
  const std::string& headers = *event.event_headers;
  const auto fault = json_fault(headers, kMaxJsonDepth);
  if (fault || headers[headers.find_first_not_of(" \t\n\r")] != '{')
    return content_error("event_headers", headers, "is not a valid JSON object" + (fault ? ": " + *fault : ""));
  return std::nullopt;
}

}  // namespace

void detail::require_storable_due_time(std::optional<Timestamp> due) {
  if (const auto error = time_error("next_retry_time", due)) throw InvalidEvent(error->field, error->message);
}

std::span<const FieldLimit> field_limits() noexcept { return kFieldLimits; }

std::optional<FieldError> find_violation(const NewEvent& event, const Limits& limits) {
  return first_violation(event, limits, is_in_proven_batch(event));
}

std::optional<detail::CheckedJson> detail::CheckedJson::of(std::string_view text) {
  return json_fault(text, kMaxJsonDepth + 1) ? std::nullopt : std::optional(CheckedJson(text));
}

detail::CheckedEvent::CheckedEvent(NewEvent&& event, const Limits& limits) {
  if (const auto error = find_violation(event, limits)) throw InvalidEvent(error->field, error->message);
  event_ = std::move(event);
}

std::optional<FieldError> detail::CheckedEvent::violation(const Limits& limits) const {
  return first_violation(event_, limits, true);
}

detail::CheckedBatch::Proof::Proof(const CheckedBatch& batch) noexcept : outer_(std::exchange(proven_batch, &batch)) {}

detail::CheckedBatch::Proof::~Proof() { proven_batch = outer_; }

void require_valid(std::span<const NewEvent> events, const Limits& limits) {
  for (const NewEvent& event : events)
    if (const auto error = find_violation(event, limits))
      throw InvalidEvent(error->field, "event '" + utf8::for_message(event.event_no) + "': " + error->message);
}

std::optional<std::size_t> utf8_length(std::string_view text) noexcept {
  std::size_t characters = 0;
  for (std::size_t at = 0; at < text.size();) {
    if (has_eight_ascii(text, at)) {
      at += 8;
      characters += 8;
    } else {
      const std::size_t length = utf8::character_at(text, at);
      if (length == 0) return std::nullopt;
      at += length;
      ++characters;
    }
  }
  return characters;
}

}  // namespace waybill
