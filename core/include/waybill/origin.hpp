#pragma once
// Events of many stores in one. Each store numbers its own, so two may use one number for two events; what tells them
// apart is their source and their origin, the name of the store that sent them first.
// See docs/store-and-forward.md.

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill {

/// The HTTP header in which a relay says the origin of its store.
inline constexpr std::string_view kOriginHeader = "Waybill-Origin";
/// The note in which a store keeps it.
inline constexpr std::string_view kOriginNote = "waybill.origin";

/// What a store that several processes share offers beside IEventRepository, with the same rules. Of any other store
/// find(), note() and set_note() are used instead.
class IOriginStore {
 public:
  virtual ~IOriginStore() = default;
  /// As find() of each number, in few statements and in no order. Not for adopted tables.
  [[nodiscard]] virtual std::vector<Event> find_all(std::span<const std::string> numbers) = 0;
  /// As set_note(), but a note that is there stays.
  virtual void add_note(std::string_view name, std::string_view value) = 0;
};

/// 1 to 64 ASCII letters, digits and `-._:/@`.
[[nodiscard]] constexpr bool is_origin(std::string_view name) noexcept {
  for (const char c : name)
    if ((c < 'a' || c > 'z') && (c < '@' || c > 'Z') && (c < '-' || c > ':') && c != '_') return false;
  return !name.empty() && name.size() <= 64;
}

/// Says of an event of parse_cloudevent() that it came from elsewhere, in its remark. `origin` is that of the sender,
/// or empty; one that the event has brought along wins.
void mark_received(NewEvent& event, std::string_view origin);

/// The store with another append(): a received event whose number belongs to another sender's event gets a number of
/// its own, the same each time: see renumbered_as(). A batch takes several transactions when it has a number twice, or
/// another process takes one in the same moment: after an error its first part may be stored.
[[nodiscard]] std::unique_ptr<IEventRepository> receive_by_sender(std::unique_ptr<IEventRepository> store);
/// The number that receive_by_sender() stored an event under, where that is not its own.
[[nodiscard]] std::optional<std::string> renumbered_as(const AppendResult& result);
/// For adopted tables, which may have no column for what tells senders apart: the number alone counts.
[[nodiscard]] std::unique_ptr<IEventRepository> receive_by_number(std::unique_ptr<IEventRepository> store);
/// Applies whichever of the two suits the store's table.
[[nodiscard]] inline std::unique_ptr<IEventRepository> receiving(std::unique_ptr<IEventRepository> store) {
  return store->store_traits().has_existing_table ? receive_by_number(std::move(store))
                                                  : receive_by_sender(std::move(store));
}

}  // namespace waybill
