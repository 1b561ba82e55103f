#pragma once
// The delivery from one store: its runner, and all that goes on beside it.

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "chore.hpp"
#include "relay_output.hpp"
#include "relay_report.hpp"
#include "route_board.hpp"
#include "route_share.hpp"
#include "store_plan.hpp"
#include "subscriptions/serving.hpp"
#include "waybill/outage.hpp"

namespace waybill::cli {

/// One run on one store: open(), run(), close(), in that order and once. The stops and the questions may come from
/// any thread, but wait for an open() that is under way.
class StoreDelivery {
 public:
  /// Opens the store, creating its tables if asked to, and starts no thread. All three must outlive it. Throws
  /// StorageError, ConfigError.
  StoreDelivery(const StorePlan& plan, Observer& observer, ITelemetry& metrics);

  /// Opens the workers' connections and transports, and begins upkeep and chores: only after the Daemon is made, which
  /// keeps signals from threads. Throws as RelayRunner::open().
  void open();
  /// As RelayRunner::run().
  [[nodiscard]] RunSummary run();
  /// Ends upkeep and chores, and takes a last look at the store.
  [[nodiscard]] StoreReport close(const RunSummary& summary);

  void stop();
  void stop_now();

  [[nodiscard]] std::string problem() const { return runner_.problem(); }
  [[nodiscard]] Duration since_last_step() const { return runner_.since_last_step(); }
  /// After a drain: as RouteShare::may_have_more().
  [[nodiscard]] bool may_have_more() const { return share_.may_have_more(); }

 private:
  [[nodiscard]] RunnerOptions steered(RunnerOptions options);
  [[nodiscard]] OpenContext transport_context() const;
  void warn_of_clock();

  const StorePlan& plan_;
  const bool shows_progress_;
  const LogSink log_;
  const std::unique_ptr<IEventRepository> store_;  ///< for the chores
  const RunnerOptions options_;
  const std::vector<RouteState> routes_;
  RouteTally tally_;
  Steering steering_;
  OutageWatch outages_;
  RouteShare share_;
  RosterEntry entry_;
  RouteBoard board_;
  std::optional<DrainProgress> progress_;
  ChoreThread chores_;
  const std::unique_ptr<BesideRoutes> subscriptions_;
  std::size_t dead_deliveries_{0};
  RelayRunner runner_;
  // From open() to close():
  std::unique_ptr<BackgroundUpkeep> upkeep_;
  ChoreThread::Running doing_chores_{nullptr, nullptr};
  std::mutex upkeep_mutex_;  ///< stop() must not meet its end
};

}  // namespace waybill::cli
