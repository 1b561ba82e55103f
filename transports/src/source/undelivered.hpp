#pragma once
// A store in memory loses its events with the process, so the position in a log must stay before those that it holds.

#include <deque>
#include <optional>
#include <string>

#include "source/log_positions.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Knows which batches of a log still have unfinished events in the store. It purges the others from one that is known
/// to be in memory. Thread-confined.
class Undelivered {
 public:
  /// About what a store in memory needs for an event, beside its texts.
  static constexpr std::size_t kBytesAroundEvent = 1200;

  Undelivered(IEventRepository& store, std::size_t most_bytes)
      : store_(store), most_bytes_(most_bytes), purges_(store.store_traits().is_in_memory) {}

  /// Notes a batch whose events have just been appended.
  void add(LogProgress progress, std::size_t bytes);
  /// Purges what is finished, and returns for how many more bytes there is room.
  [[nodiscard]] std::size_t look();
  /// Looks, and returns whether an event is left.
  [[nodiscard]] bool has_any_left();
  /// Forgets all batches, and what was delivered.
  void clear();

  /// The rest answer as of the last look().
  [[nodiscard]] const LogProgress& delivered() const noexcept { return delivered_; }
  [[nodiscard]] bool is_empty() const noexcept { return batches_.empty(); }
  /// Returns whether the store is full, and nothing has been delivered or tried for a while.
  [[nodiscard]] bool is_stuck() const noexcept { return is_stuck_; }
  /// Names the event that holds the position if it is dead or has done so for long, and is empty otherwise.
  [[nodiscard]] std::string holdup() const;

 private:
  struct Batch {
    LogProgress progress;
    std::int64_t last_id;
    std::size_t bytes;
    Duration added;
  };

  [[nodiscard]] std::optional<Event> end_event(bool newest) const;
  /// Selects the events that hold the position.
  [[nodiscard]] EventFilter holding() const;
  void purge();
  void recount();

  IEventRepository& store_;
  const std::size_t most_bytes_;
  const bool purges_;
  std::deque<Batch> batches_;
  LogProgress delivered_;
  std::optional<Event> oldest_;
  std::pair<std::int64_t, Duration> holder_;  ///< The id of oldest_, and since when it has been the oldest.
  std::size_t bytes_{0};
  Duration purged_at_{steady_time()};
  Duration moved_at_{steady_time()};  ///< An event was last added or purged at this time.
  bool has_gaps_{false};              ///< Events have been purged that `bytes_` may still count.
  bool is_stuck_{false};
};

}  // namespace waybill::input
