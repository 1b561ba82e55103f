#pragma once
// The texts of an application's own table may be longer than the columns of biz_outbox_event. Such an event is stored
// with shortened texts and the whole ones in a header, and is delivered as it was written.

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::detail {

/// Shortens event_no, aggregate_type, aggregate_id, event_type and event_source where they have over 64 characters, and
/// adds each whole text as a header `waybill:long:FIELD`.
void shorten_long_texts(EventContent& event);
/// An event from a database's log has this header if its row must be found again. It is not delivered, and is no part
/// of the event's content.
inline constexpr std::string_view kRowHeader = "waybill:row";
void set_row_header(EventContent& event, std::string_view reference);
/// Returns an empty text if the event has no such header.
[[nodiscard]] std::string row_header(const EventContent& event);
/// Returns the events with their whole texts and without all those headers, or nullopt if none has such a header.
[[nodiscard]] std::optional<std::vector<Event>> with_long_texts(std::span<const Event> events);

}  // namespace waybill::detail
