#pragma once
// Wires together everything that a service runs for one store.

#include <atomic>
#include <exception>
#include <memory>
#include <optional>

#include "core/internal/background_maintenance.hpp"
#include "core/internal/periodic_task.hpp"
#include "core/internal/relay_list.hpp"
#include "engine/runner/relay_presence.hpp"
#include "engine/runner/runner.hpp"
#include "engine/runner/side_connection.hpp"
#include "features/subscriptions/subscription_service.hpp"
#include "service/route_share.hpp"
#include "service/source_threads.hpp"
#include "service/status_writer.hpp"

namespace waybill {

/// One run of a service on one store. It owns the runner of the routes, the subscriptions, the sources, maintenance and
/// the status writer, and starts and stops them in the right order.
///
/// Its settings are fixed at construction. If the store's rules change, it finishes the deliveries in flight and
/// returns from run(), and StoreSupervisor makes a new one. That spares all parts from having to change settings while
/// they run.
///
/// Call run() and then close(), once each. The other methods are thread-safe, and never wait for the store.
class StoreService {
 public:
  /// Opens connections, destinations and sources, and starts the background work. The plan must outlive this object.
  /// Throws as RelayRunner::open().
  StoreService(const StorePlan& given, bool drain);
  /// Ends the status writer's thread first. No order of the members could do that, because that thread uses the runner,
  /// and the runner wakes that thread.
  ~StoreService() { status_thread_.end(); }
  StoreService(const StoreService&) = delete;
  StoreService& operator=(const StoreService&) = delete;

  /// Delivers until a stop, the end of a drain, or a change of the rules. The report lacks `left`, which close()
  /// returns.
  [[nodiscard]] StoreReport run();
  /// Ends the background work, and writes the final status. Returns the size of the backlog that is left, or nullopt if
  /// the store has no routes or can't be read.
  [[nodiscard]] std::optional<std::uint64_t> close();
  /// After run(): the exception that has ended a source, if one did.
  [[nodiscard]] std::exception_ptr error() const { return source_error_; }
  /// After a drain: whether it may have ended early, because another store was using a shared destination.
  [[nodiscard]] bool may_have_more() const { return shared_route_tracker_.may_have_more(); }
  /// After run(): whether it has ended because the store's rules have changed, so that a new service must go on.
  [[nodiscard]] bool have_rules_changed() const { return have_rules_changed_; }

  [[nodiscard]] std::shared_ptr<SideConnection> side_connection() const { return background_connection_; }

  void stop(bool now);
  /// Fills in all but the routes.
  void fill_status(StoreStatus& status) const;

 private:
  [[nodiscard]] std::unique_ptr<Runner> open_runner();
  [[nodiscard]] std::optional<WriteOnce> open_write_once();
  void warn_of_clock_skew();
  /// Returns the error of the store at which the routes or the subscriptions fail now, if any. Thread-safe.
  [[nodiscard]] std::string store_error() const;
  [[nodiscard]] std::optional<Duration> update_status(bool woken) noexcept;
  [[nodiscard]] std::optional<Duration> stop_if_rules_changed(IEventRepository& store, bool woken) noexcept;
  void end_write_once();
  /// Returns whether the number of event types that wait for another relay has changed. Thread-safe.
  [[nodiscard]] bool have_waiting_types_changed();
  /// Stops maintenance, sources and subscriptions, but not the runner of the routes.
  void stop_background_work(bool now);

  const bool is_drain_;
  const std::shared_ptr<SideConnection> background_connection_;
  /// Once maintenance has begun, using it needs the lock of `background_connection_`.
  IEventRepository* const store_{&background_connection_->get()};
  const PlanWithStoreRules plan_with_rules_;
  const StorePlan& plan_;
  const StoreTraits traits_;
  const RunnerOptions options_;
  const ListedRelay relay_list_entry_;
  const std::optional<WriteOnce> write_once_;
  const std::vector<RouteState> routes_;
  RouteSampler sampler_;
  OperatorCommandPoller commands_;
  SharedRouteTracker shared_route_tracker_;
  RelayPresence registration_;
  SourceThreads sources_;
  StatusWriter status_writer_;
  ThrottledTask rules_check_task_{std::chrono::seconds{5}};
  std::atomic<bool> have_rules_changed_{false};
  std::atomic<std::size_t> waiting_type_count_{0};
  PeriodicTask status_thread_;
  std::unique_ptr<SubscriptionService> subscriptions_;
  std::unique_ptr<Runner> runner_;  ///< The runner is empty when the store has only sources.
  std::optional<BackgroundMaintenance> maintenance_;
  std::exception_ptr source_error_;
  StopFlag stop_;
};

}  // namespace waybill
