#pragma once
// The rows of a log as events, and as the messages in which those that give no event are kept.

#include "source/message_reader.hpp"
#include "waybill/change_log.hpp"

namespace waybill::input {

struct PreparedRow {
  std::optional<detail::CheckedEvent> event{};
  std::string refusal{};  ///< It says why there is no event.
};

/// Makes the row's event ready for a store, and moves it out. A row that is refused keeps it.
[[nodiscard]] PreparedRow prepare_event(LogEvent& row, const Limits& limits);
/// The message has the row's fields as headers, and its payload as the body.
[[nodiscard]] brokers::Message message_of_row(LogEvent row);
/// Gives the dead event that keeps such a message the row's aggregate, if that is valid, so that later events wait.
void put_into_aggregate(NewEvent& dead, const brokers::Message& message);
/// The reason of a dead event ends so if it is a row of this source that was only too large.
[[nodiscard]] inline std::string oversized_mark(const std::string& source) {
  return "; `waybill retry` sends it all the same (" + source + ")";
}
/// Reads such a message. It implements SourceKind::read.
[[nodiscard]] MessageContent read_row(const brokers::Message& message, std::string_view spare_number,
                                      const Limits& limits);

}  // namespace waybill::input
