#pragma once
// Events as JSON text: one object a line in, one object a line out.

#include <array>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "waybill/error.hpp"
#include "waybill/event.hpp"
#include "waybill/json.hpp"

namespace waybill {

/// One line of `put`: a JSON object whose keys are columns of `biz_outbox_event`; `event_payload` may be any JSON
/// value, `event_headers` an object or null; times RFC 3339. event_no, aggregate_type, aggregate_id, event_type and
/// event_payload are required. Columns of delivery are refused unless they say "new" (publish_status 0, retry_count 0).
/// The payload keeps the text it has in the line, so numbers of any length and form stay as they are. event_no,
/// aggregate_id and trace_id may also be whole numbers. id and update_time are the store's: checked, not used.
/// Throws InvalidEvent naming the key (none for a line that is no JSON object). Limits are not checked here.
[[nodiscard]] NewEvent parse_event(std::string_view line);
/// A CloudEvents 1.0 structured-mode object: id -> event_no, source -> event_source, type -> event_type, subject ->
/// "type/id" of the aggregate (unless aggregatetype and aggregateid are there), time -> create_time, data ->
/// event_payload (an empty body when missing), the other extensions of to_cloudevent() back to their columns; all else
/// becomes headers, and so does what does not fit its column (docs/reference/cloudevents.md). Throws as parse_event().
[[nodiscard]] NewEvent parse_cloudevent(std::string_view line);

/// A name and its value as text.
using Attribute = std::pair<std::string, std::string>;
/// The same in binary mode: attributes as cloudevent_attributes() gives them, datacontenttype among them when it is
/// known, and the data on its own. Data without a type is JSON if it parses, and else bytes. Whether data that is
/// labelled JSON is valid says find_violation().
[[nodiscard]] NewEvent parse_cloudevent(std::span<const Attribute> attributes, std::string_view data);

/// All columns, in the table's order; id as a string, times RFC 3339, payload and headers as JSON (as a string when a
/// foreign writer put something else there). No line feed. Never throws for what the event holds.
[[nodiscard]] std::string to_json(const Event& event, bool with_payload = true);
/// CloudEvents 1.0 structured mode: id = event number, source, type, subject = aggregate_type/aggregate_id, time =
/// create_time, datacontenttype, data; extensions aggregatetype, aggregateid, eventversion, topic, routingkey, traceid,
/// and the headers (docs/reference/cloudevents.md). A source that is no URI-reference is percent-encoded and kept as it
/// was in the extension eventsource. The payload's text is not changed, but for line feeds and tabs between its values.
/// Throws InvalidEvent when number, source or type is empty, a text is not UTF-8, the payload is not JSON or the
/// headers are no JSON object. No line feed.
[[nodiscard]] std::string to_cloudevent(const Event& event);
/// Names (plain ASCII) and values that a transport adds to an event's attributes.
using ExtraAttributes =
    std::initializer_list<std::pair<std::string_view, std::variant<std::int64_t, std::string_view>>>;
/// Those that ZeroMQ's messages have. to_cloudevent_attributes() writes an extension of such a name, or of one in
/// `extra`, with "waybill" in front.
inline constexpr std::array<std::string_view, 4> kStreamAttributes{"epoch", "sequence", "previous", "position"};
/// The attributes of to_cloudevent() without data, and `extra` behind them: for transports that carry the payload on
/// its own. Throws as to_cloudevent(), also for a payload that is not JSON.
[[nodiscard]] std::string to_cloudevent_attributes(const Event& event, const ExtraAttributes& extra);
/// The attributes of to_cloudevent() without data, in its order. Throws as to_cloudevent().
[[nodiscard]] std::vector<Attribute> cloudevent_attributes(const Event& event);
/// The W3C traceparent that the event's trace_id stands for; empty when it is no trace's id.
[[nodiscard]] std::string traceparent_of(const Event& event);
/// Throws InvalidEvent, with the cause, unless the payload keeps to the grammar of RFC 8259. Any depth will do.
void require_json_payload(const Event& event);
/// The payload on one line. Throws InvalidEvent when it is not JSON.
[[nodiscard]] std::string to_payload_line(const Event& event);

}  // namespace waybill
