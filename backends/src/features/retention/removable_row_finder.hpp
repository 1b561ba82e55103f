#pragma once
// Finds the finished events that are old enough for background maintenance to archive or purge. Such rows are called
// due here.

#include <array>

#include "core/internal/store_services.hpp"
#include "features/retention/note_words.hpp"
#include "features/retention/reread_rest.hpp"
#include "sql/open_store.hpp"
#include "sql/removal_scope.hpp"

namespace waybill::backends {

/// Finds due rows without reading the whole table in each pass of maintenance.
///
/// No index has the time at which an event finished, because every delivery would pay for keeping it up. A single
/// cursor over the ids would not do either: events finish out of order, and an existing table may have random keys.
///
/// So a note divides the table's keys into ranges, and records for each range the earliest time at which one
/// of its rows can have finished. That is the oldest finish time that was seen there, or else the time at which the
/// range was read: a row that any program inserts or finishes there afterwards is younger. A range is read again only
/// when that time is due. The entry only says where to look. The statement that removes a row tests all of its
/// conditions again, so a wrong entry can delay a removal, but cannot remove an event too early.
///
/// A walk visits the due ranges once, in the order of their keys, and then saves the entry. The class is
/// thread-confined. Call it only while no transaction is open.
class RemovableRowFinder {
 public:
  /// Removes at most the given number of events within the scope, and returns how many it removed.
  using RemoveBatch = std::function<std::size_t(const RemovalScope&, std::size_t)>;

  RemovableRowFinder(OpenStore& store, IEventRepository& repository) : store_(store), repository_(repository) {}

  /// Begins a walk, and returns whether any event that finished before `before` can be removed.
  [[nodiscard]] bool has_any(Removal removal, Timestamp before);
  /// Calls `remove` for the next batch of at most `limit` due rows, and returns how many were removed, or 0 at the end
  /// of the walk. Begins a new walk if `removal` or `before` differs from the last call.
  [[nodiscard]] std::size_t remove_next_batch(Removal removal, Timestamp before, std::size_t limit,
                                              const RemoveBatch& remove);
  /// Implements StoreServices::sample_overdue(). It overwrites the state of a walk, so use a separate object for it.
  [[nodiscard]] std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows);

 private:
  /// The keys after the previous range's `last_key`, up to and including this one's. The last range has no upper bound.
  struct FinishTimeRange {
    KeyBound last_key{};
    std::int64_t row_count{0};
    Timestamp oldest_finish_time{Timestamp::min()};  ///< No row here finished earlier. Timestamp::min() means unknown.
  };
  /// The result of reading the keys and finish times of consecutive rows with one statement.
  struct Page {
    FinishTimeRange remaining_range{};  ///< The page as it will be without its due rows.
    std::vector<KeyBound> due_keys{};
    Timestamp oldest_due_finish_time{Timestamp::max()};
    bool is_full{false};
  };

  [[nodiscard]] const char* operation_name() const { return removal_ == Removal::purge ? "purge" : "archive"; }
  [[nodiscard]] RereadThrottle& throttle() { return throttles_[removal_ == Removal::purge ? 0 : 1]; }
  /// Returns a tenth of the retention, which is the longest that a throttle or a postponed window may delay a removal.
  [[nodiscard]] Duration longest_delay() const {
    return (std::max(walk_started_at_, finished_before_) - finished_before_) / 10;
  }
  void begin_walk(Removal removal, Timestamp before);
  void load_ranges();
  void save_ranges();
  [[nodiscard]] Page read_page(const KeyBounds& keys, std::int64_t size = kMaintenancePageRows);
  [[nodiscard]] std::size_t count_due_after(const KeyBound& after, std::size_t rows);
  [[nodiscard]] bool can_remove(const RemovalScope& scope);
  [[nodiscard]] bool find_due_window();
  void read_window();
  void postpone_window(std::size_t rows);
  void merge_visited_ranges();

  OpenStore& store_;
  IEventRepository& repository_;
  Removal removal_{Removal::purge};
  Timestamp finished_before_{};
  Timestamp walk_started_at_{};
  bool is_walking_{false};
  std::size_t key_column_count_{1};  ///< See Table::range_key_column_count().
  /// With random keys, every range soon has a due row, and each walk would read the whole table. These throttles, one
  /// for each Removal, then space the walks out. They use `finished_before_` as their clock.
  std::array<RereadThrottle, 2> throttles_{};
  /// The rows that this walk has read again without finding them due, less an allowance for each row that was due.
  std::int64_t reread_rows_{0};
  std::string saved_text_{};  ///< The note as it was last read or written.
  std::vector<FinishTimeRange> ranges_{};
  std::size_t next_range_index_{0};  ///< The ranges before this one have been passed.

  // The window is the run of pages that was read last, from ranges_[window_begin_] to ranges_[next_range_index_ - 1].
  // Its due rows are removed in batches.
  std::size_t window_begin_{0};
  Timestamp oldest_due_finish_time_{};
  std::vector<KeyBound> unbatched_due_keys_{};  ///< The due keys of the window that are not in a batch yet.
  KeyBounds batch_keys_{};
  std::size_t rows_left_in_batch_{0};  ///< How many due rows of the current batch are still to be removed.
};

/// Removes up to `limit` events within `keys` that finished before `before`, and returns how many. `remove` does so for
/// a range, in one transaction. Where that throws RowReferencedError, the range is halved until the rows that the
/// server refuses stand alone, and those are passed over. Each of them costs failed transactions, so the error is
/// thrown after all if they are many, or if the key allows no ranges.
[[nodiscard]] std::size_t remove_unreferenced(OpenStore& store, const KeyBounds& keys, Timestamp before,
                                              std::size_t limit,
                                              const std::function<std::size_t(const KeyBounds&, std::size_t)>& remove);

}  // namespace waybill::backends
