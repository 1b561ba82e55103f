#pragma once
// Appends a writer's events so that none passes an earlier one that was refused. The writer will correct that event and
// send it again, and it would then be delivered after those that it should precede. This header is internal.

#include <functional>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "waybill/appender.hpp"
#include "waybill/error.hpp"
#include "waybill/rules.hpp"

namespace waybill::detail {

/// Returns whether a dead event holds up its aggregate in this store. An event that is refused then does so too.
[[nodiscard]] inline bool dead_event_blocks(const StoreRules& rules, const StoreTraits& store) {
  return rules.value_or_default("order", store) == "aggregate" && rules.value_or_default("dead-head", store) == "block";
}

/// Says which of the writer's later events a refused event blocks.
enum class Blocking { none, aggregate, all };

/// An event was not stored only because an earlier one was not.
class BlockedEvent : public InvalidEvent {
 public:
  BlockedEvent() : InvalidEvent("", "is refused too, because it would pass an earlier event that was not stored") {}
};

/// Remembers the aggregates of one writer's refused events, in bounded memory.
class RefusedEvents {
 public:
  explicit RefusedEvents(Blocking blocking) : blocking_(blocking) {}

  /// Only the event's aggregate is read. If that is not known, it could be any, so all events are blocked.
  void add(const NewEvent& refused);
  [[nodiscard]] bool blocks(const NewEvent& event) const;
  [[nodiscard]] bool blocks_all() const noexcept { return blocks_all_; }

 private:
  Blocking blocking_;
  std::set<std::pair<std::string, std::string>> aggregates_;
  bool blocks_all_{false};
};

/// Tells append_in_order() about the events of a batch, by their places in it.
struct OrderedBatch {
  std::span<const NewEvent> events;
  Blocking blocking;
  /// Returns the refused events of the event's writer, or nullptr if the event is its writer's only one.
  std::function<RefusedEvents*(std::size_t)> refused_by_writer_of;
  /// Is called once for each event, in their order. An exception is an InvalidEvent or a StorageError `invalid`.
  std::function<void(std::size_t, AppendAnswer)> answer;
};

/// Appends the events that are not blocked, in one transaction unless one of them is refused or the store has no room
/// for so many at once. Throws if the store fails, and then the events without an answer are not known to be stored.
void append_in_order(IEventRepository& store, const OrderedBatch& batch);

}  // namespace waybill::detail
