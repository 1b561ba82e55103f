// A CloudEvent as JSON, from whatever program sent it.

#include "stored.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"

namespace waybill::fuzz {

void check(std::string_view input) {
  const auto event = unless_refused<InvalidEvent>([&] { return parse_cloudevent(input); });
  if (!event) return;
  const std::optional<Event> kept = stored(*event);
  if (!kept) return;
  const std::string line = to_cloudevent(*kept);
  must(line.find_first_of("\r\n") == std::string::npos, "a CloudEvent is one line");
  const NewEvent again = parse_cloudevent(line);
  must(again.create_time.value_or(kept->create_time) == kept->create_time && again.trace_id == event->trace_id,
       "time and trace are the same");
  must(content_difference(again, *event).empty(), "a CloudEvent that was taken can be sent on, and is the same event");
  const auto attributes = cloudevent_attributes(*kept);
  for (const auto& [name, value] : attributes)
    must(!name.empty() && utf8_length(value).has_value(), "attributes are valid text");
  const NewEvent binary = parse_cloudevent(attributes, body_of(kept->event_payload));
  must(content_difference(binary, *event).empty(), "binary mode says the same");
  const std::string batch = "[" + line + "," + line + "]";
  must(split_array(batch, 2) == std::vector<std::string_view>{line, line},
       "a batch is taken apart as it was put together");
}

}  // namespace waybill::fuzz
