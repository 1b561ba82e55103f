#include "common/event_line.hpp"

#include "waybill/codec.hpp"
#include "waybill/limits.hpp"

namespace waybill::transports {

LineFormat line_format(std::string_view name) {
  if (name == "event") return LineFormat::event;
  if (name == "payload") return LineFormat::payload;
  return LineFormat::cloudevents;
}

std::string encode_line(const Event& event, LineFormat format) {
  switch (format) {
    case LineFormat::cloudevents:
      return to_cloudevent(event);
    case LineFormat::payload:
      return to_payload_line(event);
    case LineFormat::event:
      break;
  }
  require_json_payload(event);
  // to_json() also serves listings, and so replaces what is not UTF-8.
  const auto require_utf8 = [](std::string_view column, std::string_view text) {
    if (!utf8_length(text)) throw InvalidEvent(std::string{column}, std::string{column} + " is not valid UTF-8");
  };
  for (const FieldLimit& limit : field_limits()) require_utf8(limit.column, limit.get(event));
  if (event.event_headers) require_utf8("event_headers", *event.event_headers);
  return to_json(event);
}

}  // namespace waybill::transports
