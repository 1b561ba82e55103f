// Converts between an outbox row as a database's log reports it (LogRow: column names with texts) and the event that
// the row stands for (LogEvent).

#include "waybill/change_log.hpp"

#include "base/utf8.hpp"
#include "core/internal/text.hpp"

namespace waybill {

LogEvent to_log_event(LogRow row) {
  LogEvent read{.place = std::move(row.place)};
  NewEvent& event = read.event;
  event.event_payload = std::move(row.payload);
  for (const auto& field : row.fields) {
    const std::string& name = field.first;
    const std::string& text = field.second;
    const auto checked = [&](auto value) {
      if (!value && read.flaw.empty()) read.flaw = name + " can't be read: '" + utf8::for_message(text) + "'";
      return value;
    };
    if (name == "event_no") event.event_no = text;
    if (name == "aggregate_type") event.aggregate_type = text;
    if (name == "aggregate_id") event.aggregate_id = text;
    if (name == "event_type") event.event_type = text;
    if (name == "event_source") event.event_source = text;
    if (name == "publish_channel") event.publish_channel = text;
    if (name == "topic") event.topic = text;
    if (name == "routing_key") event.routing_key = text;
    if (name == "event_headers") event.event_headers = text;
    if (name == "trace_id") event.trace_id = text;
    if (name == "remark") event.remark = text;
    if (name == "event_version") event.event_version = checked(detail::parse_number<std::int32_t>(text)).value_or(1);
    if (name == "max_retry_count")
      event.max_retry_count = checked(detail::parse_number<std::int32_t>(text)).value_or(0);
    if (name == "create_time") event.create_time = checked(parse_time(text));
    if (name == "next_retry_time") event.next_retry_time = checked(parse_time(text));
    if (name == LogRow::kFlaw) read.flaw = text;
    if (name == LogRow::kReference) read.reference = text;
    read.has_version = read.has_version || name == "event_version";
    read.has_max_retry_count = read.has_max_retry_count || name == "max_retry_count";
  }
  return read;
}

LogRow to_log_row(LogEvent read) {
  NewEvent& event = read.event;
  LogRow row{.payload = std::move(event.event_payload), .place = std::move(read.place)};
  const auto add = [&](const char* name, std::optional<std::string> text) {
    if (text) row.fields.emplace_back(name, std::move(*text));
  };
  add("event_no", std::move(event.event_no));
  add("aggregate_type", std::move(event.aggregate_type));
  add("aggregate_id", std::move(event.aggregate_id));
  add("event_type", std::move(event.event_type));
  add("event_source", std::move(event.event_source));
  add("topic", std::move(event.topic));
  add("publish_channel", std::move(event.publish_channel));
  add("routing_key", std::move(event.routing_key));
  add("trace_id", std::move(event.trace_id));
  add("remark", std::move(event.remark));
  if (read.has_version) add("event_version", std::to_string(event.event_version));
  if (read.has_max_retry_count) add("max_retry_count", std::to_string(event.max_retry_count));
  if (event.next_retry_time) add("next_retry_time", format_time(*event.next_retry_time));
  if (event.create_time) add("create_time", format_time(*event.create_time));
  add("event_headers", std::move(event.event_headers));
  if (!read.flaw.empty()) add(LogRow::kFlaw, std::move(read.flaw));
  if (!read.reference.empty()) add(LogRow::kReference, std::move(read.reference));
  return row;
}

}  // namespace waybill
