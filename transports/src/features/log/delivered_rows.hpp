#pragma once
// Implements the option delete_after of a source that follows a database's log. It deletes a row from the
// application's outbox table once its event has been delivered to its route and to all subscriptions. Each event
// keeps a "reference" to its row in a header, which is a text by which the log's reader finds the row again
// (LogRow::kReference).

#include <deque>
#include <functional>
#include <utility>

#include "waybill/change_log.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Deletes the rows with these references. After a StorageError, any of them may be left.
using EraseRows = std::function<void(std::span<const std::string>)>;

/// Returns the earliest time at which an event's row may be deleted, as far as that is known `now`, or nullopt if the
/// row must be kept. A later time than `now` only says when to check again. `awaits_subscription` says that a
/// subscription has yet to get the event.
[[nodiscard]] std::optional<Timestamp> row_deletion_time(const Event& event, bool awaits_subscription, Duration age,
                                                         Timestamp now);

/// Finds the rows to delete for a store that keeps its finished events. Thread-confined. Throws the StorageError of the
/// store, and whatever EraseRows throws; no row is forgotten in either case.
///
/// A single cursor over the events would stop at the first undelivered one, and keep all later rows. Scanning all
/// events each time would cost too much. So this goes through the events once, and remembers the ranges of ids whose
/// rows have to wait. It rescans each range after a growing pause, and merges neighbours to bound its memory. The store
/// keeps the id before the first range, from which a restart continues.
class DeliveredRowEraser {
 public:
  static constexpr std::size_t kMaxWaitingRanges = 2048;

  DeliveredRowEraser(IEventRepository& store, const std::string& source, Duration age);

  /// Deletes some of the rows that are due. Returns whether there may be more.
  bool erase_some_due_rows(const EraseRows& erase);
  /// Makes the next calls of erase_some_due_rows() check all waiting ranges, without the usual pauses.
  void make_all_ranges_due();
  [[nodiscard]] std::size_t waiting_range_count() const noexcept { return waiting_ranges_.size(); }

 private:
  /// Events with ids from `first` to `last`, some of whose rows have to wait.
  struct EventIdRange {
    std::int64_t first;
    std::int64_t last;
    Timestamp scanned_at;      ///< When the range was last scanned.
    Timestamp next_scan_at;    ///< When it is to be scanned again.
    Duration rescan_interval;  ///< It grows with each scan, so that a backlog which does not move costs little.
  };
  using Ranges = std::vector<EventIdRange>;

  [[nodiscard]] Ranges erase_due_rows_of(std::span<const Event> events, Duration rescan_interval,
                                         const EraseRows& erase);
  [[nodiscard]] bool scan_new_events(const EraseRows& erase);
  [[nodiscard]] bool rescan_due_range(const EraseRows& erase);
  void merge_excess_ranges();

  IEventRepository& store_;
  const std::string metadata_name_;
  const std::string reference_prefix_;
  const Duration delete_after_;
  const Duration min_recheck_interval_;
  bool has_loaded_checkpoint_{false};
  std::optional<std::int64_t> highest_scanned_id_;  ///< The events up to this id have been scanned at least once.
  std::optional<std::int64_t> saved_checkpoint_;    ///< The store's note says that no row waits up to this id.
  Ranges waiting_ranges_;                           ///< The ranges are sorted by id.
  /// An error of EraseRows, which erase_some_due_rows() throws after its other work.
  std::optional<StorageError> failure_;
};

/// Finds the rows to delete for a store in memory. Thread-confined. Such a store purges each event as soon as it is
/// delivered everywhere, so the event's reference would be gone when it is needed. This class therefore remembers each
/// row as it is read, and deletes it when its event has left the store.
class PurgedEventRowEraser {
 public:
  /// `most_bytes` limits the memory for the references of rows whose deletion has failed. The excess is given up.
  PurgedEventRowEraser(IEventRepository& store, std::size_t most_bytes)
      : store_(store), max_retry_list_bytes_(most_bytes) {}

  /// Remembers the rows. Call it before they are stored.
  void add(std::span<const LogEvent> rows);
  /// Call it after the rows are stored. If the store has refused some, only the rows whose events it has are
  /// remembered.
  void note_stored(bool has_refused_some);
  /// Deletes the rows that are due, and tries again where that has failed. Throws the store's errors and those of
  /// `erase`.
  void erase_due(const EraseRows& erase);

  /// Returns whether rows are left after a temporary error. The position must then stay where it is, so that the next
  /// run reads them again.
  [[nodiscard]] bool blocks_position_advance() const noexcept {
    return !deletion_batches_.empty() && is_error_transient_;
  }
  /// Returns how many rows were given up since the last call, for lack of memory.
  [[nodiscard]] std::size_t take_abandoned_row_count() noexcept { return std::exchange(abandoned_rows_, 0); }

 private:
  struct Row {
    /// The number as the store has it. A row that repeats another row's event waits for that event.
    std::string event_no;
    std::string reference;
  };
  using References = std::vector<std::string>;

  void for_each_event(const std::function<void(const Event&)>& visit);
  [[nodiscard]] References take_due_rows();

  IEventRepository& store_;
  const std::size_t max_retry_list_bytes_;
  std::vector<Row> rows_being_stored_;
  std::vector<Row> rows_with_stored_events_;
  /// Each list is deleted on its own, so that one that fails holds up no other.
  std::deque<References> deletion_batches_;
  std::size_t abandoned_rows_{0};
  bool is_error_transient_{true};
};

}  // namespace waybill::input
