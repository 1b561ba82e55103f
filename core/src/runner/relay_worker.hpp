#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "relay/running.hpp"
#include "runner/delivery_thread.hpp"
#include "runner/stop_deadline.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

inline constexpr Duration kLongestSleep = std::chrono::hours{1};

/// Shows whether a worker still does its work, for the readiness of the relay. Thread-safe.
class WorkerStatus {
 public:
  /// Records that a step has ended. `problem` says why it failed, or is empty.
  void note_step(std::string problem = {}) {
    const std::lock_guard lock(mutex_);
    last_step_ = std::chrono::steady_clock::now();
    problem_ = std::move(problem);
  }
  /// A worker that sleeps while another one watches the store takes no steps, and is not late with them either.
  void set_asleep(bool is_asleep) {
    const std::lock_guard lock(mutex_);
    is_asleep_ = is_asleep;
    last_step_ = std::chrono::steady_clock::now();
  }

  [[nodiscard]] Duration since_last_step() const {
    const std::lock_guard lock(mutex_);
    return is_asleep_ ? Duration{0}
                      : std::chrono::duration_cast<Duration>(std::chrono::steady_clock::now() - last_step_);
  }
  [[nodiscard]] std::string problem() const {
    const std::lock_guard lock(mutex_);
    return problem_;
  }

 private:
  mutable std::mutex mutex_;
  SteadyTime last_step_{};
  std::string problem_;
  bool is_asleep_{false};
};

/// One worker of a RelayRunner, with its own connection, transports and Relay. Other threads may use the atomic
/// members, `status`, and the methods of `repository`, `relay` and `deliveries` that are thread-safe.
class RelayWorker {
 public:
  RelayWorker(std::size_t place, std::unique_ptr<IEventRepository> store, std::vector<Route> routes,
              RelayOptions options, ITelemetry& telemetry, const LogSink& log)
      : number(place),
        repository(std::move(store)),
        relay(*repository, std::move(routes), with_thread(std::move(options)), random_source(), telemetry, log) {}

  const std::size_t number;  ///< Its place among the runner's workers.
  std::unique_ptr<IEventRepository> repository;
  Relay relay;
  DeliveryThread deliveries{relay};
  WorkerStatus status;
  std::atomic<bool> ended{false};
  /// The worker's last step has claimed, so it can wait for the next commit. A store reports every commit since the
  /// last claim, so a worker whose route is paused or down would never get to sleep on it.
  std::atomic<bool> hears_commits{false};
  std::atomic<bool> is_held{false};  ///< `waybill resume` or `waybill try` may give it work.
  bool at_rest{false};               ///< No lease that runs out can bring it work.
  std::uint64_t alarms_seen{0};      ///< WakeUps::alarms() when its last step began.
  bool has_outcomes{false};          ///< Its window needs a step sooner. IdleWorkers guards this.
  std::thread thread;

 private:
  RelayOptions with_thread(RelayOptions options) {
    options.on_work = [this] { deliveries.notify(); };
    options.stopwatch = steady_time;
    return options;
  }
};

using RelayWorkers = std::vector<std::unique_ptr<RelayWorker>>;

}  // namespace waybill
