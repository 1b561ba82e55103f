#pragma once
// Works out up to which position in a log all events are delivered. A store in memory loses its events with the
// process, so the saved position must not pass that one.

#include <deque>
#include <optional>
#include <string>

#include "features/log/log_positions.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Tracks which batches of a log still have unfinished events in the store. Thread-confined.
///
/// The relay does not report its deliveries to the source. But ids rise, so each batch remembers the store's highest id
/// after it was appended, and is delivered once the oldest unfinished event has a higher id. This class also purges the
/// finished events from a store in memory, and limits the bytes that such a store holds.
class UndeliveredBatches {
 public:
  /// The approximate overhead of an event in a store in memory, in addition to its texts.
  static constexpr std::size_t kEventOverheadBytes = 1200;

  UndeliveredBatches(IEventRepository& store, std::size_t most_bytes)
      : store_(store), max_buffer_bytes_(most_bytes), purges_finished_events_(store.store_traits().is_in_memory) {}

  /// Notes a batch whose events have just been appended.
  void add(LogProgress progress, std::size_t bytes);
  /// Purges the finished events, updates delivered(), and returns how many more bytes the buffer can take.
  [[nodiscard]] std::size_t refresh_and_get_free_bytes();
  /// Purges and refreshes at once, and returns whether an unfinished batch is left.
  [[nodiscard]] bool purge_and_check_remaining();
  /// Forgets all batches, and what was delivered.
  void clear();

  /// The following methods answer as of the last refresh_and_get_free_bytes().
  [[nodiscard]] const LogProgress& delivered() const noexcept { return delivered_; }
  [[nodiscard]] bool is_empty() const noexcept { return batches_.empty(); }
  /// Returns whether the store is full, and nothing has been delivered or tried for a while.
  [[nodiscard]] bool is_stuck() const noexcept { return is_stuck_; }
  /// Describes the event that holds the position back, if it is dead, blocks a full buffer, or has waited for over a
  /// minute. Otherwise the result is empty.
  [[nodiscard]] std::string blocking_reason() const;

 private:
  struct Batch {
    LogProgress progress;
    std::int64_t last_event_id;
    std::size_t bytes;
    Duration added_at;
  };

  [[nodiscard]] std::optional<Event> oldest_or_newest_event(bool newest) const;
  /// Selects the events that keep the position from advancing: the unfinished ones, or all in a store that is purged.
  [[nodiscard]] EventFilter filter_of_blocking_events() const;
  void purge_finished_events();
  void recount_buffered_bytes();

  IEventRepository& store_;
  const std::size_t max_buffer_bytes_;
  const bool purges_finished_events_;
  std::deque<Batch> batches_;
  LogProgress delivered_;
  std::optional<Event> oldest_blocking_event_;
  /// The id of oldest_blocking_event_, and since when it has been the oldest.
  std::pair<std::int64_t, Duration> oldest_id_and_since_;
  std::size_t buffered_bytes_{0};
  Duration purged_at_{steady_time()};
  Duration last_progress_at_{steady_time()};  ///< An event was last added or purged at this time.
  bool needs_byte_recount_{false};            ///< Events have been purged that `buffered_bytes_` may still count.
  bool is_stuck_{false};
};

}  // namespace waybill::input
