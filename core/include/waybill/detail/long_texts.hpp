#pragma once
// The texts of an application's own table may be longer than the columns of biz_outbox_event. Such an event is stored
// with shortened texts and the whole ones in a header, and is delivered as it was written.

#include <optional>
#include <span>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::detail {

/// Shortens the number, the aggregate and the type where they are too long.
void shorten_long_texts(EventContent& event);
/// Returns the events as they were before that, or nullopt if none of them was shortened.
[[nodiscard]] std::optional<std::vector<Event>> with_long_texts(std::span<const Event> events);

}  // namespace waybill::detail
