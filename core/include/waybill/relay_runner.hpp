#pragma once
// Relay::step() with threads, waiting, heartbeats, back-off and shutdown around it.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "waybill/detail/idle_pace.hpp"
#include "waybill/relay.hpp"

namespace waybill {

struct RunnerOptions {
  RelayOptions relay;                      ///< claim.owner is extended by the worker's number
  std::vector<unsigned> workers{1};        ///< threads by route, in the routes' order: no destination waits for another
  Duration poll{std::chrono::seconds{1}};  ///< longest wait between two looks; the wake-up is only a hint
  Duration shutdown_deadline{std::chrono::seconds{10}};  ///< for the deliveries under way when stop() is called
  bool drain{false};                                     ///< end when nothing is left to do now
  /// The store's wait_for_work() misses no commit, as on waybill's own tables in SQLite. Idle workers then sleep until
  /// there is news or an event is due, and at each `poll` just one of them looks for expired leases.
  bool trust_wakeups{false};
  /// May change gates. Workers call it with their store before each step, after a claim that brought
  /// events, and while they rest once in 5 seconds at least. True: a gate has changed, all workers look. Must be
  /// thread-safe; may throw StorageError.
  std::function<bool(IEventRepository&)> steer{};
  /// Called by a worker when events have moved, the store has news or fails, or a gate was steered, so that work on
  /// the side needs no timer. Must be thread-safe and quick, and must not throw.
  std::function<void()> on_activity{};
  /// Each worker's window holds two batches, and a transport without a window_sender() delivers on a second thread,
  /// while the worker settles and claims. See "What a crash repeats" in docs/concepts/delivery.md.
  bool overlap{false};
  /// Not empty: shares the aggregates with the store's other relays that say the same. They must have the same routes.
  std::string partition_group{};
  /// For a process that ends when run() returns `stuck`. It is called at the shutdown deadline, and the events of
  /// deliveries that still hang a moment later are then released, since they will end with the process. Without it
  /// they stay leased until they have ended and are recorded. Its result is not used. Must not throw.
  std::function<bool()> on_stuck{};
  std::string partition_owner{};  ///< The runner's name in the lease on partitions; by default a unique one.
  /// A drain is not over while this returns true. It may be empty, and must be thread-safe.
  std::function<bool()> expects_events{};
  /// Above 0, the runner asks a store on a server ever more rarely while nothing comes, down to one look in this time.
  /// `poll` and the recovery interval then hold only until it slows down. A drain never does.
  Duration idle_poll{0};
};

/// The sums over all workers' steps.
struct RunSummary {
  StepResult total;
  std::string finished;      ///< why a destination is gone for good; empty otherwise
  bool breaker_open{false};  ///< drained, but a destination or one of its endpoints was down
  std::string store_error;   ///< drain only: the store error that ended the run; empty otherwise
  bool stuck{false};         ///< a delivery did not end within the shutdown deadline, and was interrupted
};

/// It follows the store's rules and the operators' pauses, and is in the store's list of relays. It stands by for a
/// route whose events a running relay takes by a route of another name; a drain throws ConfigError instead.
///
/// Owns its workers. run() blocks; stop() may come from any thread. After a run that is `stuck` the destructor waits
/// for the delivery and records it; a process that wants to end at once sets `on_stuck`, and calls std::quick_exit.
class RelayRunner {
 public:
  using OpenRepository = std::function<std::unique_ptr<IEventRepository>()>;
  /// All routes, but a transport only for that with this number. Workers of one route are given the same gate.
  using OpenRoutes = std::function<std::vector<Route>(std::size_t only)>;

  /// Both are called once per worker (`open_repository` once more for the heartbeat, and to wait for write-once
  /// relays). On a server, the workers' repositories share 8 connections, or as many as one route has workers.
  RelayRunner(OpenRepository open_repository, OpenRoutes open_routes, RunnerOptions options, ITelemetry& telemetry,
              LogSink log = {});
  ~RelayRunner();
  RelayRunner(const RelayRunner&) = delete;
  RelayRunner& operator=(const RelayRunner&) = delete;

  /// Opens stores and destinations. Throws StorageError, ConfigError, TransportError. run() does it when nobody did.
  void open();
  /// Until stop(), or with `drain` until nothing is left to do now, or until a destination is gone for good.
  /// A store error is logged, waited out (100 ms doubling to 5 s) and tried again; the loop never dies of it. But a
  /// drain ends on an error that waiting can't mend (corrupt, schema, denied, invalid). Only what open() throws is
  /// thrown.
  [[nodiscard]] RunSummary run();
  /// How long ago the slowest worker ended a step, or began a call that blocks; 0 before run(). Thread-safe.
  [[nodiscard]] Duration since_last_step() const;
  /// Why the relay does not do its work: it has not begun, its store is away, or a worker has ended no step for longer
  /// than a wait, a lease and its route's timeout take. Empty: it does, whatever its destinations do. Thread-safe.
  [[nodiscard]] std::string problem() const;
  /// Returns the error of a worker's last step, if any. Thread-safe.
  [[nodiscard]] std::string store_error() const;
  /// Begins no further event, records those that end within the deadline, and releases the untried. Thread-safe.
  void stop() noexcept;
  /// As stop(), but deliveries under way get a moment only, whatever is left of the deadline. Thread-safe.
  void stop_now() noexcept;
  /// As stop(), with another deadline. Of several, the earliest counts. Thread-safe.
  void stop_within(Duration deadline) noexcept;
  /// After run(): whether deliveries go on, whose leases the runner keeps until they have ended.
  [[nodiscard]] bool lingers() const noexcept;
  /// The sum of all steps so far. Thread-safe.
  [[nodiscard]] StepResult total() const;
  /// How far the runner has slowed down; see RunnerOptions::idle_poll. Thread-safe.
  [[nodiscard]] IdlePace pace() const noexcept;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// While it lives, SIGINT, SIGTERM and those named besides call `on_signal` (on a thread of its own) instead of ending
/// the process. Make it before the program starts threads of its own: it blocks the signals for those that follow.
/// Waybill's threads take no signals, whenever they have started.
class StopOnSignals {
 public:
  explicit StopOnSignals(std::function<void(int)> on_signal, std::initializer_list<int> besides = {});
  ~StopOnSignals();
  StopOnSignals(const StopOnSignals&) = delete;
  StopOnSignals& operator=(const StopOnSignals&) = delete;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
