#pragma once
// Deletes rows from a followed table when nobody is owed their events any more, for the option delete_after.

#include <deque>
#include <functional>
#include <utility>

#include "waybill/change_log.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Deletes the rows with these references. After a StorageError, any of them may be left.
using EraseRows = std::function<void(std::span<const std::string>)>;

/// Returns the earliest time at which an event's row may be deleted, as far as that is known `now`, or nullopt if the
/// row is to be kept. Only a time up to `now` allows it. `is_owed` says that a subscription has yet to get the event.
[[nodiscard]] std::optional<Timestamp> row_due(const Event& event, bool is_owed, Duration age, Timestamp now);

/// Finds those rows in a store that keeps its events. It goes through the events once, and returns to those that had
/// to wait. Thread-confined. Throws the StorageError of the store, and what EraseRows throws; no row is then forgotten.
class DeliveredRows {
 public:
  static constexpr std::size_t kMostRanges = 2048;

  DeliveredRows(IEventRepository& store, const std::string& source, Duration age);

  /// Deletes some of the rows that are due. Returns whether there may be more.
  bool erase_some(const EraseRows& erase);
  /// Has the next calls look at all waiting events again, without the usual pauses.
  void hurry();
  [[nodiscard]] std::size_t waiting_ranges() const noexcept { return waiting_.size(); }

 private:
  /// Events with ids from `first` to `last`, some of whose rows have to wait.
  struct Range {
    std::int64_t first;
    std::int64_t last;
    Timestamp seen;
    Timestamp due;
    Duration pause;  ///< It grows with each look, so that a backlog which does not move costs little.
  };
  using Ranges = std::vector<Range>;

  [[nodiscard]] Ranges erase_among(std::span<const Event> events, Duration pause, const EraseRows& erase);
  [[nodiscard]] bool look_at_new_events(const EraseRows& erase);
  [[nodiscard]] bool look_again(const EraseRows& erase);
  void join_ranges();

  IEventRepository& store_;
  const std::string note_;
  const std::string prefix_;
  const Duration age_;
  const Duration least_pause_;
  bool has_begun_{false};
  std::optional<std::int64_t> newest_;   ///< The events up to this id have been looked at.
  std::optional<std::int64_t> noted_;    ///< The store's note says that no row waits up to this id.
  Ranges waiting_;                       ///< They are in the order of the ids.
  std::optional<StorageError> failure_;  ///< That of EraseRows, until erase_some() has done its other work.
};

/// Finds those rows for a store in memory, which purges each event as soon as nobody needs it. So the rows are
/// remembered as they are read, and deleted when their events have left the store. Thread-confined.
class PurgedRows {
 public:
  /// Of rows that can't be deleted, it remembers references of `most_bytes` at most.
  PurgedRows(IEventRepository& store, std::size_t most_bytes) : store_(store), most_bytes_(most_bytes) {}

  /// Call it before the rows are stored,
  void add(std::span<const LogEvent> rows);
  /// and this afterwards. If the store has refused a row, only those are remembered whose events are found in it.
  void note_stored(bool has_refused_some);
  /// Deletes the rows that are due, and tries again where that has failed. Throws the store's errors and those of
  /// `erase`.
  void erase_due(const EraseRows& erase);

  /// Returns whether rows are left after an error that will pass. The position must then stay where it is, so that the
  /// next run reads them again.
  [[nodiscard]] bool holds_position() const noexcept { return !due_.empty() && may_pass_; }
  /// Returns how many rows were given up since the last call, for lack of memory.
  [[nodiscard]] std::size_t take_forgotten() noexcept { return std::exchange(forgotten_, 0); }

 private:
  struct Row {
    std::string event_no;  ///< As it is stored. A row that repeats another's event waits for that one.
    std::string reference;
  };
  using References = std::vector<std::string>;

  void for_each_event(const std::function<void(const Event&)>& visit);
  [[nodiscard]] References take_due_rows();

  IEventRepository& store_;
  const std::size_t most_bytes_;
  std::vector<Row> unstored_;
  std::vector<Row> stored_;
  std::deque<References> due_;  ///< Each list is deleted on its own, so that one that fails holds up no other.
  std::size_t forgotten_{0};
  bool may_pass_{true};
};

}  // namespace waybill::input
