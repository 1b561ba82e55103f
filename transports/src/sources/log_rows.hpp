#pragma once
// Converts the rows of a log to events. A row that gives no event becomes a message instead, so that it can be stored
// as a dead event like any unreadable message.

#include "sources/message_reader.hpp"
#include "waybill/change_log.hpp"

namespace waybill::input {

struct PreparedRow {
  std::optional<detail::CheckedEvent> event{};
  std::string refusal_reason{};  ///< It says why there is no event.
};

/// Validates the row's event for a store, and moves it into the result. A row that is refused keeps its event.
[[nodiscard]] PreparedRow prepare_event(LogEvent& row, const Limits& limits);
/// The message has the row's fields as headers, and its payload as the body.
[[nodiscard]] brokers::Message message_of_row(LogEvent row);
/// Returns how the failure reason ends for a row of this source that is dead only because it was too large. The
/// reason is stored, and other releases read it, so these words must never change.
[[nodiscard]] inline std::string oversized_reason_suffix(const std::string& source) {
  return "; `waybill retry` sends it all the same (" + source + ")";
}
[[nodiscard]] inline bool is_dead_because_oversized(const Event& event, const std::string& source) {
  return event.fail_reason && event.fail_reason->ends_with(oversized_reason_suffix(source));
}
/// Converts a message from message_of_row() back to an event. It implements SourceDescriptor::read_message.
[[nodiscard]] MessageContent read_row(const brokers::Message& message, std::string_view spare_number,
                                      const Limits& limits);

}  // namespace waybill::input
