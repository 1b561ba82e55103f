#pragma once
// Lets the workers of a relay agree on when a drain (delivering all that is due and then exiting) is over.

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <vector>

#include "engine/runner/stop_deadline.hpp"

namespace waybill {

/// Decides when a drain is over. Thread-safe.
///
/// A worker can't simply end when its claim finds nothing: with ordering by aggregate, its events may be waiting for
/// those of another route. So a drain is over only when every worker has found nothing since any of them last claimed
/// or settled an event. An ordinary claim may put off a costly scan, so the last such round consists of full scans.
class DrainCoordinator {
 public:
  enum class NextAction : std::uint8_t { claim, scan_fully, end };

  /// The time after which a worker without work claims again, while others still have some.
  static constexpr Duration kIdleWait = std::chrono::milliseconds{200};

  DrainCoordinator(std::size_t workers, const StopDeadline& stop) : workers_(workers), stop_deadline_(stop) {}

  /// Returns a count that rises whenever a claim may find more than before. A worker reads it before it claims.
  [[nodiscard]] std::uint64_t progress() const;
  void note_progress();
  /// Waits for the other workers, after a claim that found nothing. `seen` is the progress before that claim.
  [[nodiscard]] NextAction wait_for_other_workers(std::size_t worker, std::uint64_t seen);
  void mark_worker_ended(std::size_t worker);
  /// Call it after the stop was set.
  void notify_of_stop() noexcept;

 private:
  struct Worker {
    std::optional<std::uint64_t>
        progress_when_idle;                 ///< Set while the worker waits: the progress at which it found nothing.
    std::uint64_t last_full_scan_round{0};  ///< The last round of full scans in which it took part.
    bool has_ended{false};
  };

  std::vector<Worker> workers_;
  const StopDeadline& stop_deadline_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::uint64_t progress_count_{0};
  std::uint64_t full_scan_round_{0};  ///< The progress at which the last round of full scans began; 0 before the first.
};

}  // namespace waybill
