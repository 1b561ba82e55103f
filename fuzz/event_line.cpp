// A line of `waybill put`: an event as JSON, its keys the columns of the table.

#include "stored.hpp"
#include "waybill/codec.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  const auto event = unless_refused<InvalidEvent>([&] { return parse_event(input); });
  if (!event) return;
  Event bare;
  bare.event_payload = event->event_payload;
  must(unless_refused<InvalidEvent>([&] { return to_payload_line(bare); }).has_value(),
       "the payload of a line that was taken is JSON");
  const std::optional<Event> kept = stored(*event);
  if (!kept) return;
  const std::string line = to_json(*kept);
  must(line.find_first_of("\r\n") == std::string::npos, "an event is one line");
  NewEvent again = parse_event(line);
  must(content_difference(again, *event).empty() && again.trace_id == event->trace_id && again.remark == event->remark,
       "what is listed can be put again, and is the same event");
  must(again.next_retry_time == event->next_retry_time && again.create_time == kept->create_time &&
           again.max_retry_count == event->max_retry_count,
       "its times and its budget are the same");
}

}  // namespace waybill::fuzz
