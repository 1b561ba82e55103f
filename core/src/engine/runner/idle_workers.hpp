#pragma once
// How the workers of a relay wait for new events without each of them polling the store.

#include <atomic>
#include <condition_variable>
#include <mutex>

#include "engine/runner/relay_worker.hpp"
#include "engine/runner/wake_ups.hpp"

namespace waybill {

/// Lets the workers of a Runner wait while they have nothing to do, and wakes them when they may have work.
///
/// If each idle worker polled the store, an idle relay with many routes would be a constant load on it. So only one
/// worker, the watcher, waits on the store, and the others sleep until it wakes them. WakeUpTracker has the rules for
/// that. After a time without activity, the watcher also asks less often (see IdlePace).
///
/// Thread-safe. A method that takes a worker must be called on that worker's thread, unless it says otherwise.
class IdleWorkers {
 public:
  /// The arguments must outlive it.
  IdleWorkers(const RelayWorkers& workers, const RunnerOptions& options, const StopDeadline& stop,
              ITelemetry& telemetry)
      : workers_(workers), options_(options), stop_deadline_(stop), telemetry_(telemetry) {}

  /// Call it once all workers exist.
  void open(IEventRepository& store);
  /// Call it before the workers' threads start. With an `idle_poll` of 0 they never slow down.
  void start(Duration idle_poll) noexcept;
  /// Call it after the StopDeadline was set.
  void notify_of_stop() noexcept;

  /// Call it before each step of the worker. Throws what apply_commands() throws.
  void begin_step(RelayWorker& worker);
  /// Returns whether wake_all() was called since the worker's step began.
  [[nodiscard]] bool has_missed_wake_all(const RelayWorker& worker) const;
  /// Returns the longest time to wait after a step that found nothing to do.
  [[nodiscard]] Duration max_idle_wait(RelayWorker& worker, const StepResult& step) const;
  /// Blocks until `until`, or until there may be work. Returns true if only wake_for_outcomes() has ended the wait.
  /// Throws StorageError.
  [[nodiscard]] bool wait(RelayWorker& worker, SteadyTime until);
  /// Waits for wake_for_outcomes() alone, also after the stop.
  void await_outcomes(RelayWorker& worker, Duration longest);
  /// Wakes the worker because its window needs a step. It implements RelayOptions::on_outcomes, and any thread may call
  /// it.
  void wake_for_outcomes(RelayWorker& worker) noexcept;

  /// Applies operators' commands by calling RunnerOptions::steer, and wakes all workers if a gate has changed.
  void apply_commands(RelayWorker& worker);
  void wake_all();
  /// Call it when events were claimed or settled, so that polling returns to its full speed.
  void note_activity();
  [[nodiscard]] IdlePace pace() const noexcept {
    return {idle_poll_interval_, steady_time() - last_activity_at_.load()};
  }
  /// Keeps the workers from slowing down while the store fails.
  void note_error() noexcept { last_activity_at_ = steady_time(); }

 private:
  using WaitingWorker = WakeUpTracker::WaitingWorker;

  /// Returns whether the watcher polls for all workers, so that the others need no timer.
  [[nodiscard]] bool watcher_polls_for_all() const noexcept { return options_.trust_wakeups && workers_.size() > 1; }
  [[nodiscard]] Duration poll_interval(const RelayWorker& worker) const;
  [[nodiscard]] bool is_interrupted(const WaitingWorker& sleeper) const;
  // These three return true if the store has had a commit.
  [[nodiscard]] bool watch_store(RelayWorker& worker, const WaitingWorker& sleeper, SteadyTime until);
  [[nodiscard]] bool watch_store_at_idle_pace(RelayWorker& worker, SteadyTime until);
  [[nodiscard]] bool sleep(RelayWorker& worker, const WaitingWorker& sleeper, SteadyTime until,
                           std::uint64_t watcher_changes);
  void poll_leases_and_clock(RelayWorker& worker);
  void signal_wake_all();

  const RelayWorkers& workers_;
  const RunnerOptions& options_;
  const StopDeadline& stop_deadline_;
  ITelemetry& telemetry_;
  mutable std::mutex mutex_;  ///< It guards `wake_ups_`, and RelayWorker::has_outcomes_to_record.
  std::condition_variable changed_;
  WakeUpTracker wake_ups_;
  std::atomic<Duration> clock_offset_{};  ///< The store's clock minus the steady clock, at the last poll.
  std::atomic<Duration> idle_poll_interval_{};
  std::atomic<Duration> last_activity_at_{};     ///< The steady time of the last activity.
  std::atomic<Duration> commands_checked_at_{};  ///< The steady time of the last check for commands.
};

}  // namespace waybill
