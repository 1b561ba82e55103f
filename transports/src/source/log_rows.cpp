#include "source/log_rows.hpp"

#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/new_event.hpp"

namespace waybill::input {

std::string prepare_event(LogEvent& row, const Limits& limits) {
  if (!row.reference.empty()) detail::set_row_header(row.event, row.reference);
  detail::shorten_long_texts(row.event);
  std::string refusal = row.flaw == LogRow::kGone ? "" : row.flaw;
  if (refusal.empty())
    if (std::optional<FieldError> violation = find_violation(row.event, limits)) refusal = violation->message;
  return refusal.empty() ? refusal : "row " + shown_number(row.event.event_no) + ": " + refusal;
}

brokers::Message message_of_row(LogEvent row) {
  LogRow texts = to_log_row(std::move(row));
  return {.headers = std::move(texts.fields), .body = std::move(texts.payload), .position = std::move(texts.place)};
}

void put_into_aggregate(NewEvent& dead, const brokers::Message& message) {
  const NewEvent row = to_log_event({message.headers}).event;
  if (find_violation(new_event(dead.event_no, {row.aggregate_type, row.aggregate_id}, dead.event_type, "0"), {}))
    return;
  dead.aggregate_type = row.aggregate_type;
  dead.aggregate_id = row.aggregate_id;
}

MessageContent read_row(const brokers::Message& message, std::string_view /*spare_number*/, const Limits& limits) {
  LogEvent row = to_log_event({message.headers, message.body});
  MessageContent content{.refusal = prepare_event(row, limits)};
  if (content.refusal.empty()) content.events.push_back({std::move(row.event)});
  return content;
}

}  // namespace waybill::input
