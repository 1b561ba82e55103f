#pragma once
// The loop that runs a relay's steps on threads. Its other jobs have classes of their own: IdleWorkers waits for work,
// Heartbeat extends leases, and DrainCoordinator ends a drain.

#include <numeric>
#include <thread>
#include <utility>

#include "core/internal/connection_pool.hpp"
#include "core/internal/periodic_task.hpp"
#include "engine/runner/drain_coordinator.hpp"
#include "engine/runner/heartbeat.hpp"
#include "engine/runner/idle_workers.hpp"
#include "engine/write_once/partition_holder.hpp"

namespace waybill {

/// Runs each worker on a thread of its own, in one loop: take a step, wait for work if there is none, and back off
/// after an error. The thread that calls run() does the heartbeat meanwhile. On a stop, the workers begin nothing new,
/// and record the outcomes of the deliveries under way before they end.
///
/// It implements both RelayRunner, with workers for each route, and SubscriptionRunner, with one worker for all
/// subscriptions. So routes and subscriptions wait, drain and stop by the same rules. The methods without a comment
/// here are documented in those two classes.
class Runner {
  using Clock = std::chrono::steady_clock;

 public:
  using OpenRepository = RelayRunner::OpenRepository;
  using OpenRoutes = RelayRunner::OpenRoutes;

  /// A runner that is given its worker with adopt_worker() needs neither function.
  Runner(OpenRepository open_repository, OpenRoutes open_routes, RunnerOptions options, ITelemetry& telemetry,
         LogSink log)
      : open_repository_([this, open = std::move(open_repository)] {
          return detail::with_limited_transactions(open(), options_.relay.claim.lease);
        }),
        open_routes_(std::move(open_routes)),
        options_(with_defaults(std::move(options))),
        telemetry_(telemetry),
        log_(log ? std::move(log) : [](LogLevel, std::string_view) {}) {}

  ~Runner() { end_threads(); }
  Runner(const Runner&) = delete;
  Runner& operator=(const Runner&) = delete;

  void open();
  /// An alternative to open(): runs this one worker, which must extend its leases itself. `on_error` may be empty, and
  /// is called after a step has failed.
  void adopt_worker(std::unique_ptr<RelayWorker> worker, std::function<void()> on_error);
  [[nodiscard]] IdleWorkers& idle_workers() noexcept { return idle_workers_; }
  /// The heartbeat performs the `renewals` too. open() or adopt_worker() must have been called.
  RunSummary run(const std::vector<Heartbeat::Renewal>& renewals = {});
  /// Turns the run into a drain, also while it runs. Thread-safe.
  void drain() noexcept;
  void stop() noexcept { stop_within(options_.shutdown_deadline); }
  void stop_within(Duration deadline) noexcept;
  /// Stops, and waits for the deliveries under way. An owner that they may call must do so while it is whole.
  void end_threads();
  [[nodiscard]] Duration since_last_step() const;
  [[nodiscard]] std::string problem() const;
  [[nodiscard]] std::string store_error() const;
  /// Returns whether run() has left a thread behind that extends the leases of a delivery that hangs.
  [[nodiscard]] bool lingers() const noexcept { return overrun_heartbeat_thread_.joinable(); }
  [[nodiscard]] IdlePace pace() const noexcept { return idle_workers_.pace(); }
  [[nodiscard]] StepResult total() const {
    const std::lock_guard lock(mutex_);
    return summary_.total;
  }

 protected:
  /// Adds to RunnerOptions::steer. Call it before run().
  void add_steering(std::function<bool(IEventRepository&)> steer);

  OpenRepository open_repository_;
  OpenRoutes open_routes_;
  RunnerOptions options_;
  ITelemetry& telemetry_;
  LogSink log_;
  StopFlag stop_flag_;  ///< It is set together with `stop_deadline_`, and ends sleeps.
  // open() sets these.
  std::unique_ptr<IEventRepository> store_;  ///< The connection of run()'s own thread, and so of the heartbeat.
  std::vector<const Route*> served_routes_;  ///< Each route as its first worker has it.
  Ordering ordering_{};                      ///< The order that the rules have decided.

 private:
  /// Fills in defaults. Throws ConfigError if a route has no worker.
  static RunnerOptions with_defaults(RunnerOptions options);
  [[nodiscard]] std::size_t worker_count() const {
    return std::accumulate(options_.workers.begin(), options_.workers.end(), std::size_t{0});
  }
  [[nodiscard]] RelayOptions options_of_next_worker();
  void hold_partitions(std::vector<std::shared_ptr<Gate>> gates);
  void resign_partitions();
  void start(RelayWorker& worker);
  void end_stuck_deliveries(const std::vector<Heartbeat::Renewal>& renewals);
  /// After adopt_worker() there is no `store_`, and this returns the worker's connection. That is safe, because such a
  /// worker extends its own leases, so the heartbeat never writes through it.
  [[nodiscard]] IEventRepository& heartbeat_store() const { return store_ ? *store_ : *workers_.front()->repository; }

  // These run on a worker's thread. step() and continues_drain() return false when the worker is done.
  void run_worker_loop(RelayWorker& worker);
  [[nodiscard]] bool step(RelayWorker& worker);
  [[nodiscard]] bool continues_drain(RelayWorker& worker, std::uint64_t progress);
  void wait_for_work(RelayWorker& worker, const StepResult& result, Duration took, Duration longest);
  /// Waits for the worker's deliveries and records their outcomes. It retries a temporary error of the store for as
  /// long as the shutdown deadline.
  void finish(RelayWorker& worker);
  void add_to_summary(const StepResult& result);
  /// Sleeps, but not beyond stop().
  void pause(Duration length) const { (void)stop_flag_.sleep(length); }

  std::function<void()> on_error_;
  std::atomic<bool> is_draining_{options_.drain};
  StopDeadline stop_deadline_;
  mutable std::mutex mutex_;  ///< It guards `summary_`, and `workers_` while open() adds to them.
  RunSummary summary_;
  /// It is empty if the runner takes events of all partitions, or its store is write-once.
  std::optional<PartitionHolder> partitions_;
  RelayWorkers workers_;
  IdleWorkers idle_workers_{workers_, options_, stop_deadline_, telemetry_};
  DrainCoordinator drain_coordinator_{worker_count(), stop_deadline_};
  Heartbeat heartbeat_{workers_, options_.relay.claim.lease, telemetry_, log_};
  std::thread overrun_heartbeat_thread_;  ///< Continues the heartbeat if a delivery still hangs when run() returns.
};

}  // namespace waybill
