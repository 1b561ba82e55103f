#pragma once
// Publishes a running service's status in the store's notes.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/periodic_task.hpp"
#include "core/internal/route_history.hpp"
#include "engine/control/operator_command_poller.hpp"
#include "engine/control/relay_registration.hpp"
#include "service/source_threads.hpp"

namespace waybill {

/// Records a relay's entry in the list of relays, the state of its routes, and their history. It also logs warnings
/// about events that are held up or unroutable, and about other relays that may break the order of events.
/// Thread-compatible.
///
/// Commands such as `waybill stats` run in other processes, and can learn about a relay only from the store. But each
/// write costs a commit, and some of the figures need a scan of the backlog. So every kind of work has a throttle of
/// its own, and a state is written only when it has changed. Errors are logged and never thrown, because status must
/// not stop deliveries.
class StatusWriter {
 public:
  struct Dependencies {
    const StorePlan& plan;
    const std::vector<RouteState>& routes;
    const OperatorCommandPoller& commands;
    RouteSampler& sampler;
    RelayRegistration& registration;
    const SourceThreads& sources;
    bool spares_flash{false};  ///< The service then keeps no history.
    bool is_drain{false};
  };
  explicit StatusWriter(Dependencies parts);

  /// Must precede the first claim, because `stats` and `show` need the routes from the first event on.
  void open(IEventRepository& store) noexcept;
  /// Sets the store's error that deliveries currently fail with, or an empty text if there is none. Call it before each
  /// update().
  void note_store_error(const std::string& error);
  /// Does the work that is due, and returns how long until there is more. It serves as a PeriodicTask::Task.
  [[nodiscard]] std::optional<Duration> update(IEventRepository& store, bool woken) noexcept;
  /// Writes the final status, and takes the relay off the list.
  void close(IEventRepository& store) noexcept;

 private:
  void run_and_log_errors(ThrottledTask& task, const std::function<void()>& work) noexcept;
  void check_for_free_routes(IEventRepository& store) noexcept;
  void register_relay(IEventRepository& store) noexcept;
  void check_source_statuses(IEventRepository& store) noexcept;
  void check_expired_counts() noexcept;
  void write_route_states(IEventRepository& store) noexcept;
  [[nodiscard]] bool is_worth_writing(const RouteState& route, const DestinationState& noted) const;
  void write_history(IEventRepository& store) noexcept;
  void warn_unroutable(IEventRepository& store) noexcept;
  void warn_of_blocked_events(IEventRepository& store) noexcept;
  void warn_of_conflicts() noexcept;

  const Dependencies dependencies_;
  bool closing_{false};
  std::vector<RouteState> written_routes_;  ///< The routes as last written; empty when they have to be written again.
  std::size_t written_route_count_{0};      ///< So many of them did not stand by.
  std::vector<std::uint64_t> backlog_by_route_;  ///< The last count of each route.
  std::vector<SourceStatus> written_sources_;    ///< The sources as last written.
  RouteSamples unwritten_samples_;
  std::map<std::string, std::uint64_t> written_expired_counts_;  ///< RouteSampler::expired() as last written.
  std::string last_warning_;
  /// The steady time since which every update has found an error of the store.
  std::optional<Duration> store_failing_since_;
  std::string persistent_store_error_;
  std::uint64_t logged_unroutable_count_{0};
  /// The keys of the problems that were logged and still last, so that each is logged once.
  std::vector<std::string> logged_problem_keys_;
  /// Each task is given its pause between two runs. A Pacing is a multiple of the run's own duration, with a lower and
  /// an upper bound.
  ThrottledTask registration_task_{RelayRegistration::kEntryRenewalInterval};
  ThrottledTask standby_task_{Standby::kLookInterval};
  ThrottledTask source_status_task_{std::chrono::seconds{2}};
  ThrottledTask route_states_task_{Duration{0}};
  ThrottledTask expired_counts_task_{std::chrono::seconds{5}};
  ThrottledTask other_relays_task_{std::chrono::seconds{2}};
  ThrottledTask backlog_count_task_{Pacing{100, std::chrono::seconds{5}, std::chrono::minutes{10}}};
  ThrottledTask history_task_{std::chrono::seconds{15}};
  ThrottledTask blocked_events_task_{Pacing{200, std::chrono::seconds{5}, std::chrono::minutes{10}}};
  ThrottledTask unroutable_check_task_{Pacing{100, std::chrono::minutes{1}, std::chrono::hours{1}}};
};

}  // namespace waybill
