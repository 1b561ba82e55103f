#pragma once
// What a running service tells about itself, its routes and their history through notes in the store. It also warns of
// events that are held up or that no route takes, and of relays that may deliver its events too.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "control/command_follower.hpp"
#include "control/relay_registration.hpp"
#include "service/source_threads.hpp"
#include "waybill/detail/periodic_task.hpp"
#include "waybill/detail/route_history.hpp"

namespace waybill {

/// Writes only what has changed, and logs what it can't read or write. Thread-compatible.
class StatusWriter {
 public:
  struct Parts {
    const StorePlan& plan;
    const std::vector<RouteState>& routes;
    const CommandFollower& commands;
    RouteSampler& sampler;
    RelayRegistration& registration;
    const SourceThreads& sources;
    bool spares_flash{false};  ///< The service is then not listed, and keeps no history.
    bool drains{false};
  };
  explicit StatusWriter(Parts parts);

  /// Must precede the first claim, because `stats` and `show` need the routes from the first event on.
  void open(IEventRepository& store) noexcept;
  /// Takes the error at which deliveries fail now, or an empty text. Call it before each look().
  void note_store_error(const std::string& error);
  /// Serves as a PeriodicTask::Task.
  [[nodiscard]] std::optional<Duration> look(IEventRepository& store, bool woken) noexcept;
  /// Takes a last look, and signs off.
  void close(IEventRepository& store) noexcept;

 private:
  void attempt(ThrottledTask& task, const std::function<void()>& work) noexcept;
  void sign(IEventRepository& store) noexcept;
  void watch_sources(IEventRepository& store) noexcept;
  void watch_expiries() noexcept;
  void note_states(IEventRepository& store) noexcept;
  [[nodiscard]] bool is_news(const RouteState& route, const DestinationState& noted) const;
  void note_history(IEventRepository& store) noexcept;
  void warn_unroutable(IEventRepository& store) noexcept;
  void warn_of_holdups(IEventRepository& store) noexcept;
  void warn_of_conflicts() noexcept;

  const Parts parts_;
  bool closing_{false};
  std::vector<RouteState> noted_;       ///< The routes as last written; empty when they have to be written again.
  std::vector<std::uint64_t> backlog_;  ///< The last count of each route.
  std::vector<SourceStatus> signed_;    ///< The sources as last written.
  RouteSamples unwritten_;
  std::map<std::string, std::uint64_t> noted_expiries_;  ///< RouteSampler::expired() as last written.
  std::string last_warning_;
  std::optional<Duration> failing_since_;  ///< Each look since this steady time has found an error of the store.
  std::string lasting_error_;
  std::uint64_t unroutable_told_{0};
  std::vector<std::string> holdups_;  ///< Those that were logged, and have lasted since.
  ThrottledTask signing_{RelayRegistration::kRenewEvery};
  ThrottledTask sources_{std::chrono::seconds{2}};
  ThrottledTask states_{Duration{0}};
  ThrottledTask expiries_{std::chrono::seconds{5}};
  ThrottledTask others_{std::chrono::seconds{2}};
  ThrottledTask counting_{Pacing{100, std::chrono::seconds{5}, std::chrono::minutes{10}}};
  ThrottledTask history_{std::chrono::seconds{15}};
  ThrottledTask holdup_search_{Pacing{200, std::chrono::seconds{5}, std::chrono::minutes{10}}};
  ThrottledTask unroutable_{Pacing{100, std::chrono::minutes{1}, std::chrono::hours{1}}};
};

}  // namespace waybill
