// Validates the events that were read from a database's log as rows. A row that gives no valid event is converted to a
// message, so that it can be stored as a dead event, and later back again.

#include "sources/log_rows.hpp"

#include "core/internal/long_texts.hpp"
#include "core/internal/wording.hpp"

namespace waybill::input {

PreparedRow prepare_event(LogEvent& row, const Limits& limits) {
  if (!row.reference.empty()) detail::set_row_header(row.event, row.reference);
  detail::shorten_long_texts(row.event);
  std::string refusal = row.flaw == LogRow::kGone ? "" : row.flaw;
  try {
    if (refusal.empty()) return {std::make_optional<detail::CheckedEvent>(std::move(row.event), limits)};
  } catch (const InvalidEvent& error) {
    refusal = error.what();
  }
  return {.refusal_reason = "row " + shown_number(row.event.event_no) + ": " + refusal};
}

brokers::Message message_of_row(LogEvent row) {
  LogRow texts = to_log_row(std::move(row));
  return {.headers = std::move(texts.fields), .body = std::move(texts.payload), .position = std::move(texts.place)};
}

MessageContent read_row(const brokers::Message& message, std::string_view /*spare_number*/, const Limits& limits) {
  LogEvent row = to_log_event({message.headers, message.body});
  PreparedRow prepared = prepare_event(row, limits);
  MessageContent content;
  if (prepared.event)
    content.events.push_back({*std::move(prepared.event)});
  else
    content.refusals.push_back(refusal_of(row.event, std::move(prepared.refusal_reason)));
  return content;
}

}  // namespace waybill::input
