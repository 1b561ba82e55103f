#pragma once
// The interface between the Runner's loop and the two kinds of workers.

#include <atomic>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "engine/relay/running.hpp"
#include "engine/runner/stop_deadline.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

inline constexpr Duration kMaxWorkerSleep = std::chrono::hours{1};

/// Shows whether a worker still does its work, for the readiness of the relay. Thread-safe.
class WorkerStatus {
 public:
  /// Records that a step has ended. `problem` says why it failed, or is empty.
  void note_step(std::string problem = {}) {
    const std::lock_guard lock(mutex_);
    last_step_at_ = std::chrono::steady_clock::now();
    last_step_error_ = std::move(problem);
  }
  /// A worker that sleeps while another one watches the store takes no steps, and must not be reported as stalled.
  void set_asleep(bool is_asleep) {
    const std::lock_guard lock(mutex_);
    is_asleep_ = is_asleep;
    last_step_at_ = std::chrono::steady_clock::now();
  }

  [[nodiscard]] Duration since_last_step() const {
    const std::lock_guard lock(mutex_);
    return is_asleep_ ? Duration{0}
                      : std::chrono::duration_cast<Duration>(std::chrono::steady_clock::now() - last_step_at_);
  }
  [[nodiscard]] std::string problem() const {
    const std::lock_guard lock(mutex_);
    return last_step_error_;
  }

 private:
  mutable std::mutex mutex_;
  SteadyTime last_step_at_{};
  std::string last_step_error_;
  bool is_asleep_{false};
};

/// One worker of a runner, with its own connection and transports. The runner's loop is the same for all of them:
/// step, wait, back off after an error, drain and stop. What a step delivers is up to the subclass: the events of a
/// route, or those of all subscriptions of the store.
///
/// Other threads may use the atomic members, `status`, `repository->wake()`, and the methods that say so.
class RelayWorker {
 public:
  RelayWorker(std::size_t place, std::unique_ptr<IEventRepository> store)
      : worker_index(place), repository(std::move(store)) {}
  virtual ~RelayWorker() = default;
  RelayWorker(const RelayWorker&) = delete;
  RelayWorker& operator=(const RelayWorker&) = delete;

  // These are as in Relay (waybill/relay.hpp). step() records outcomes and claims, finish() only records, and
  // step_due_in() says when the deliveries under way need the next step. look_everywhere() makes the next steps search
  // the whole store, and is_settled() returns true if no claimed event waits to be recorded.
  [[nodiscard]] virtual StepResult step() = 0;
  [[nodiscard]] virtual StepResult finish() = 0;
  [[nodiscard]] virtual std::optional<Duration> step_due_in() = 0;
  virtual void look_everywhere() = 0;
  [[nodiscard]] virtual bool is_settled() = 0;
  /// Waits for the deliveries under way, and ends their threads.
  virtual void end_deliveries() = 0;
  /// Returns whether a destination was down at its last attempt. Call it when the worker has ended.
  [[nodiscard]] virtual bool is_any_down() const = 0;

  /// Blocks for up to `longest`, and returns whether the store may have work.
  [[nodiscard]] virtual bool wait_for_work(Duration longest) = 0;
  /// Asks the store once whether it may have work. It is called after StoreServices::doze().
  [[nodiscard]] virtual bool poll_for_work() = 0;
  /// Returns false if the two methods above always return true, because only a step can find out. Their result then
  /// does not count as activity.
  [[nodiscard]] virtual bool detects_commits() const noexcept = 0;

  // The rest is thread-safe.
  virtual void request_stop() noexcept = 0;
  virtual void interrupt() noexcept = 0;
  /// Returns the worker's name for the log.
  [[nodiscard]] virtual std::string_view name() const noexcept = 0;
  /// Returns the routes, whose gates the runner watches. A worker for subscriptions has none.
  [[nodiscard]] virtual std::span<const Route> routes() const noexcept = 0;
  /// Returns the events whose leases the heartbeat must extend.
  [[nodiscard]] virtual std::vector<Token> in_flight() = 0;
  [[nodiscard]] virtual bool is_delivering() const = 0;
  /// Returns for how long a transport has kept the worker from all other deliveries.
  [[nodiscard]] virtual Duration blocked_for() const noexcept = 0;

  const std::size_t worker_index;  ///< Its place among the runner's workers.
  const std::unique_ptr<IEventRepository> repository;
  WorkerStatus status;
  std::atomic<bool> ended{false};
  /// Whether the worker's last step made a claim, so that it can wait for the store's next commit. The store reports
  /// all commits since the last claim. So for a worker that does not claim, because its route is paused or down, such a
  /// wait would return at once, again and again.
  std::atomic<bool> wakes_on_commits{false};
  std::atomic<bool> awaits_operator{false};  ///< `waybill resume` or `waybill try` may give it work.
  bool may_poll_slowly{false};               ///< No expiring lease can bring it work, so it may poll less often.
  std::uint64_t wake_alls_seen{0};           ///< WakeUps::wake_all_count() when its last step began.
  bool has_outcomes_to_record{false};        ///< Its window needs a step sooner. IdleWorkers' mutex guards this.
  std::thread thread;
};

using RelayWorkers = std::vector<std::unique_ptr<RelayWorker>>;

}  // namespace waybill
