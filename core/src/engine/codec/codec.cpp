// Converts between an event and its plain JSON form, which is one object whose keys are the outbox's column names.
// `waybill put` reads that form, and `list` and `show` print it. A printed event that was never claimed can be put
// again, so the columns of the delivery state are accepted too, but only with their initial values.

#include "waybill/codec.hpp"

#include <array>
#include <bitset>
#include <vector>

#include "base/ascii.hpp"
#include "base/utf8.hpp"
#include "core/internal/columns.hpp"
#include "engine/codec/json_object.hpp"
#include "waybill/options.hpp"

namespace waybill {
namespace {

void require_kind(const JsonMember& member, JsonKind kind, const char* wanted) {
  if (member.kind != kind) throw_invalid_member(member.key, std::string{"must be "} + wanted);
}

/// Ids often are numbers where they come from; their digits are kept as written.
std::string id_of(const JsonMember& member) {
  if (member.kind == JsonKind::integer) return std::string{member.raw};
  require_kind(member, JsonKind::string, "a string or a whole number");
  return text_of(member);
}

Timestamp time_of(const JsonMember& member) {
  const std::optional<Timestamp> time =
      member.kind == JsonKind::string ? parse_time(member.text) : std::optional<Timestamp>{};
  if (!time.has_value()) throw_invalid_member(member.key, "must be an RFC 3339 time, for example 2026-11-30T17:38:00Z");
  return *time;
}

std::string headers_of(const JsonMember& member) {
  require_kind(member, JsonKind::object, "an object or null");
  return std::string{member.raw};
}

void reject_non_zero(const JsonMember& member) {
  if (member.kind != JsonKind::integer || member.raw != "0")
    throw_invalid_member(member.key, "belongs to delivery; leave it out (only 0 is accepted)");
}

void reject_non_null(const JsonMember& member) {
  throw_invalid_member(member.key, "belongs to delivery; leave it out (only null is accepted)");
}

/// The store gives id and update_time; the keys are known so that a listed event can be put again.
void require_numeric_id(const JsonMember& member) {
  if (!is_digits(id_of(member)))
    throw_invalid_member(member.key, "must be a whole number, or left out: the store gives it");
}

using ColumnKind = EventColumn::Kind;

struct Column : EventColumn {
  void (*read)(const JsonMember&, NewEvent&);
};

/// The columns of the table, in its order. Each has its name, its kind, whether it is required, and a function that
/// reads the JSON member `m` into the event `e`. That function is not called for null, except for the payload.
constexpr std::array<Column, 27> kColumns{{
    {{"id", ColumnKind::id, false}, [](auto& m, auto&) { require_numeric_id(m); }},
    {{"event_no", ColumnKind::id, true}, [](auto& m, auto& e) { e.event_no = id_of(m); }},
    {{"aggregate_type", ColumnKind::text, true}, [](auto& m, auto& e) { e.aggregate_type = text_of(m); }},
    {{"aggregate_id", ColumnKind::id, true}, [](auto& m, auto& e) { e.aggregate_id = id_of(m); }},
    {{"event_type", ColumnKind::text, true}, [](auto& m, auto& e) { e.event_type = text_of(m); }},
    {{"event_version", ColumnKind::number, false}, [](auto& m, auto& e) { e.event_version = int_of(m); }},
    {{"event_source", ColumnKind::text, false}, [](auto& m, auto& e) { e.event_source = text_of(m); }},
    {{"publish_channel", ColumnKind::text, false}, [](auto& m, auto& e) { e.publish_channel = text_of(m); }},
    {{"topic", ColumnKind::text, false}, [](auto& m, auto& e) { e.topic = text_of(m); }},
    {{"routing_key", ColumnKind::text, false}, [](auto& m, auto& e) { e.routing_key = text_of(m); }},
    {{"event_payload", ColumnKind::json, true}, [](auto& m, auto& e) { e.event_payload = m.raw; }},
    {{"event_headers", ColumnKind::json, false}, [](auto& m, auto& e) { e.event_headers = headers_of(m); }},
    {{"publish_status", ColumnKind::number, false}, [](auto& m, auto&) { reject_non_zero(m); }},
    {{"retry_count", ColumnKind::number, false}, [](auto& m, auto&) { reject_non_zero(m); }},
    {{"max_retry_count", ColumnKind::number, false}, [](auto& m, auto& e) { e.max_retry_count = int_of(m); }},
    {{"next_retry_time", ColumnKind::time, false}, [](auto& m, auto& e) { e.next_retry_time = time_of(m); }},
    {{"locked_by", ColumnKind::text, false}, [](auto& m, auto&) { reject_non_null(m); }},
    {{"lock_until", ColumnKind::time, false}, [](auto& m, auto&) { reject_non_null(m); }},
    {{"last_publish_time", ColumnKind::time, false}, [](auto& m, auto&) { reject_non_null(m); }},
    {{"published_time", ColumnKind::time, false}, [](auto& m, auto&) { reject_non_null(m); }},
    {{"fail_reason", ColumnKind::text, false}, [](auto& m, auto&) { reject_non_null(m); }},
    {{"trace_id", ColumnKind::id, false}, [](auto& m, auto& e) { e.trace_id = id_of(m); }},
    {{"remark", ColumnKind::text, false}, [](auto& m, auto& e) { e.remark = text_of(m); }},
    {{"version", ColumnKind::number, false}, [](auto& m, auto&) { reject_non_zero(m); }},
    {{"deleted", ColumnKind::number, false}, [](auto& m, auto&) { reject_non_zero(m); }},
    {{"create_time", ColumnKind::time, false}, [](auto& m, auto& e) { e.create_time = time_of(m); }},
    {{"update_time", ColumnKind::time, false}, [](auto& m, auto&) { (void)time_of(m); }},
}};

[[noreturn]] void throw_unknown_key(const std::string& key) {
  std::vector<std::string> names;
  for (const Column& column : kColumns) names.emplace_back(column.name);
  const std::string near = nearest_name(key, names);
  const std::string shown = utf8::for_message(key);
  throw InvalidEvent(
      shown, "unknown key '" + shown + "'" +
                 (near.empty() ? "; keys are the columns of biz_outbox_event" : "; did you mean '" + near + "'?"));
}

/// `show` and `list` add these to an event, whose line must still be good for `put`.
constexpr std::array<std::string_view, 5> kIgnoredDisplayKeys{"reasons", "deliveries", "dead_for", "recorded_delivery",
                                                              "cancelled_too_late"};

std::size_t column_index_of(const std::string& key) {
  for (std::size_t column = 0; column < kColumns.size(); ++column)
    if (kColumns[column].name == key) return column;
  throw_unknown_key(key);
}

/// Null means "not set", but a payload may well be null.
bool is_member_set(const JsonMember& member) { return member.kind != JsonKind::null || member.key == "event_payload"; }

std::string time_text(const std::optional<Timestamp>& time) {
  return time.has_value() ? "\"" + format_time(*time) + "\"" : "null";
}

/// A foreign writer's column may hold anything; what is not JSON is shown as a string.
void write_as_json_or_string(JsonObjectWriter& line, std::string_view key, const std::string& value) {
  json_fault(value) ? line.text(key, value) : line.json(key, value);
}

/// Parsing stops after so many keys. That is one more than are known, so one of them is unknown or repeated, and the
/// object is refused in any case.
constexpr std::size_t kMaxKeysPerEvent = kColumns.size() + kIgnoredDisplayKeys.size() + 1;

NewEvent event_of_members(const std::vector<JsonMember>& members) {
  NewEvent event;
  std::bitset<kColumns.size()> given;
  for (const JsonMember& member : members) {
    if (std::find(kIgnoredDisplayKeys.begin(), kIgnoredDisplayKeys.end(), member.key) != kIgnoredDisplayKeys.end())
      continue;
    const std::size_t column = column_index_of(member.key);
    if (!is_member_set(member)) continue;
    kColumns[column].read(member, event);
    given.set(column);
  }
  for (std::size_t column = 0; column < kColumns.size(); ++column)
    if (kColumns[column].required && !given[column]) throw_invalid_member(kColumns[column].name, "is required");
  return event;
}

}  // namespace

std::span<const EventColumn> event_columns() {
  static const auto& kAll = *new std::vector<EventColumn>(kColumns.begin(), kColumns.end());
  return kAll;
}

NewEvent parse_event(std::string_view line) { return event_of_members(parse_members_strictly(line, kMaxKeysPerEvent)); }

detail::CheckedEvent::CheckedEvent(CheckedJson line)
    : event_(event_of_members(parse_members_strictly(line, kMaxKeysPerEvent))) {}

std::string to_json(const Event& event, bool with_payload) {
  JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::replace, 900 + event.event_payload.size()};
  line.text("id", std::to_string(static_cast<std::uint64_t>(event.id)));
  line.text("event_no", event.event_no);
  line.text("aggregate_type", event.aggregate_type);
  line.text("aggregate_id", event.aggregate_id);
  line.text("event_type", event.event_type);
  line.number("event_version", event.event_version);
  line.text("event_source", event.event_source);
  line.text("publish_channel", event.publish_channel);
  line.text_or_null("topic", event.topic);
  line.text_or_null("routing_key", event.routing_key);
  if (with_payload) write_as_json_or_string(line, "event_payload", event.event_payload);
  if (event.event_headers.has_value())
    write_as_json_or_string(line, "event_headers", *event.event_headers);
  else
    line.raw("event_headers", "null");
  line.number("publish_status", static_cast<int>(event.publish_status));
  line.number("retry_count", event.retry_count);
  line.number("max_retry_count", event.max_retry_count);
  line.raw("next_retry_time", time_text(event.next_retry_time));
  line.text_or_null("locked_by", event.locked_by);
  line.raw("lock_until", time_text(event.lock_until));
  line.raw("last_publish_time", time_text(event.last_publish_time));
  // Until the event has succeeded, this time only tells its delivery from earlier ones.
  line.raw("published_time",
           time_text(event.publish_status == Status::succeeded ? event.published_time : std::nullopt));
  line.text_or_null("fail_reason", event.fail_reason);
  line.text_or_null("trace_id", event.trace_id);
  line.text_or_null("remark", event.remark);
  line.number("version", event.version);
  line.number("deleted", event.deleted ? 1 : 0);
  line.raw("create_time", time_text(event.create_time));
  line.raw("update_time", time_text(event.update_time));
  return std::move(line).finish();
}

void require_json_payload(const Event& event) {
  if (const auto fault = json_fault(event.event_payload))
    throw InvalidEvent("event_payload",
                       "event_payload of event '" + utf8::for_message(event.event_no) + "' is " + *fault);
}

std::string to_payload_line(const Event& event) {
  require_json_payload(event);
  return on_one_line(event.event_payload);
}

}  // namespace waybill
