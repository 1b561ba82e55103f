#pragma once
// Paces writes so that other programs get the write lock, too.
//
// SQLite has no queue for its lock. Its busy handler retries after ever longer sleeps and leaves no trace while it
// waits, so it hardly ever gets in beside a relay that runs transactions back to back. Therefore waybill pauses for
// longer than such a sleep whenever it has held the lock for a while and another program has the file open.

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>

namespace waybill::sqlite {

/// Tracks how long waybill has recently held the lock. It is a plain value without a clock. The processes on a file
/// share it in `PATH-mark` and pause together, since otherwise each would fill the others' pauses.
class Pace {
 public:
  using Time = std::chrono::microseconds;  ///< A duration, or a reading of the machine's steady clock.
  static constexpr Time kMaxPause = std::chrono::milliseconds{600};

  /// Records that the lock was taken at `now`, after `commits` commits to the file. Returns for how long the caller
  /// must release it again before working, or 0. `is_shared` tells whether another program has the file open, and is
  /// called at most about ten times a second.
  [[nodiscard]] Time on_lock_taken(Time now, std::uint32_t commits, const std::function<bool()>& is_shared);
  void on_lock_released(Time now, std::uint64_t committed);

  /// Returns whether the lock was recently held so long that a pause may follow.
  [[nodiscard]] bool may_pause_soon() const;
  /// Returns whether the file has commits that this object has not counted.
  [[nodiscard]] bool has_uncounted_commits(std::uint32_t commits) const;
  /// Returns whether this value, read from a file, is newer than `own` and neither damaged nor from another boot.
  [[nodiscard]] bool supersedes(const Pace& own, Time now) const;

 private:
  Time work_started_at_{0};  ///< The start of the current stretch of work, or during a pause of the next one.
  Time lock_taken_at_{0};
  Time lock_released_at_{0};
  Time lock_time_without_pause_{0};         ///< The time holding the lock that no pause has made up for yet.
  Time other_writer_active_until_{0};       ///< Until then, another program counts as an active writer.
  std::uint64_t expected_commit_count_{0};  ///< The file's commit count once the last holder is done.
};

/// Returns true if another process has the file open, or this one more than `own` times, or that can't be told.
[[nodiscard]] bool is_open_elsewhere(const std::string& real_path, int own);

}  // namespace waybill::sqlite
