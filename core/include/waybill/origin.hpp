#pragma once
// One store can receive the events of many. Each sender numbers its own events, so two may use the same number. Such
// events are told apart by their source and their origin, which is the name of the store that sent them first. See
// docs/operating/devices.md.

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill {

/// A relay sends the origin of its store in this HTTP header.
inline constexpr std::string_view kOriginHeader = "Waybill-Origin";
/// A store keeps its origin in the note of this name.
inline constexpr std::string_view kOriginNote = "waybill.origin";

/// Returns whether the name consists of 1 to 64 ASCII letters, digits and characters of `-._:/@`.
[[nodiscard]] constexpr bool is_origin(std::string_view name) noexcept {
  for (const char c : name)
    if ((c < 'a' || c > 'z') && (c < '@' || c > 'Z') && (c < '-' || c > ':') && c != '_') return false;
  return !name.empty() && name.size() <= 64;
}

/// Records in the remark of an event from parse_cloudevent() that it was received. `origin` is the sender's, or empty
/// if unknown. An origin that the event already carries is kept.
void mark_received(NewEvent& event, std::string_view origin);

/// Wraps a store so that append() gives a received event another number, the same each time, if its own belongs to
/// another sender's event; see renumbered_as(). A batch takes several transactions if it has a number twice or another
/// process takes one at the same moment, so after an error its first part may be stored.
[[nodiscard]] std::unique_ptr<IEventRepository> receive_by_sender(std::unique_ptr<IEventRepository> store);
/// Returns the number under which receive_by_sender() stored an event, or nullopt if the event kept its own.
[[nodiscard]] std::optional<std::string> renumbered_as(const AppendResult& result);
/// Wraps an adopted table, which may have no column to tell senders apart, so that the number alone counts.
[[nodiscard]] std::unique_ptr<IEventRepository> receive_by_number(std::unique_ptr<IEventRepository> store);
/// Applies whichever of the two suits the store's table.
[[nodiscard]] inline std::unique_ptr<IEventRepository> receiving(std::unique_ptr<IEventRepository> store) {
  return store->store_traits().has_existing_table ? receive_by_number(std::move(store))
                                                  : receive_by_sender(std::move(store));
}

}  // namespace waybill
