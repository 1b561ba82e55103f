#pragma once
// Keeps a relay's leases from expiring during long deliveries.

#include <condition_variable>
#include <functional>
#include <mutex>
#include <vector>

#include "engine/runner/relay_worker.hpp"

namespace waybill {

/// Extends the leases of the events that a runner's workers hold, for as long as any worker runs.
///
/// A lease should be short, so that the events of a crashed relay are soon taken over, but a delivery may take longer
/// than that. The workers can't extend their own leases, since they may be blocked in a transport or in the store. So
/// this runs on another thread, with its own connection, three times in each lease.
///
/// Thread-safe, but only one thread at a time may call the methods that take a store.
class Heartbeat {
 public:
  /// Something else that the runner must renew while its workers run, such as its entry in the list of relays.
  struct Renewal {
    SteadyTime due;
    Duration interval;
    std::function<void()> renew;  ///< It must not throw.
  };

  /// The arguments must outlive it.
  Heartbeat(const RelayWorkers& workers, Duration lease, ITelemetry& telemetry, const LogSink& log)
      : workers_(workers), lease_length_(lease), telemetry_(telemetry), log_(log) {}

  void note_start_of_workers();
  void note_end_of_worker();
  [[nodiscard]] bool is_any_worker_running() const;
  /// Call it after each claim that brought events. Without one the heartbeat sleeps, and costs the store nothing.
  void note_claim();
  /// Call it after the StopDeadline was set.
  void notify_of_stop() noexcept;

  /// Extends leases and performs the `renewals`. Returns true when all workers have ended, or false when the stop's
  /// deadline comes first.
  [[nodiscard]] bool run(IEventRepository& store, const StopDeadline& stop, std::vector<Renewal> renewals);
  /// As run(), for deliveries that have outlasted the deadline. It extends their leases at once.
  void run_until_workers_end(IEventRepository& store, std::vector<Renewal> renewals);
  /// Waits without extending any lease. Returns whether all workers have ended in that time.
  [[nodiscard]] bool await_workers(Duration longest);
  /// Gives the events under way back to the store, and logs that.
  void release_in_flight(IEventRepository& store);

 private:
  [[nodiscard]] bool run_heartbeats_from(SteadyTime next_beat, IEventRepository& store, const StopDeadline& stop,
                                         std::vector<Renewal> renewals);
  [[nodiscard]] std::vector<Token> in_flight() const;
  /// Returns false if a row was locked, so that its lease is still to be extended.
  [[nodiscard]] bool extend_leases(IEventRepository& store);

  const RelayWorkers& workers_;
  Duration lease_length_;
  ITelemetry& telemetry_;
  const LogSink& log_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::size_t running_workers_{0};
  bool may_hold_leases_{false};  ///< Set by a claim, and cleared by a beat that finds no event in flight.
};

}  // namespace waybill
