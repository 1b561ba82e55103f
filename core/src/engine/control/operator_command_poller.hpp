#pragma once
// The relay's side of `waybill pause`, `resume` and `try`. Those commands only write to the store, so each relay polls
// for them and applies them to its gates. A Gate decides how many events may go to one route's destination.

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "waybill/route_state.hpp"

namespace waybill {

/// Reads operators' commands from the store, and pauses, resumes or probes the relay's gates to match. Thread-safe.
class OperatorCommandPoller {
 public:
  /// `gates` are those of the routes, in their order.
  OperatorCommandPoller(std::vector<RouteState> routes, std::vector<std::shared_ptr<Gate>> gates, LogSink log);

  /// Returns whether it has changed a gate. It implements RunnerOptions::steer, and asks the store five times a second
  /// at most.
  [[nodiscard]] bool poll(IEventRepository& store);
  /// Returns when a destination was last tried on command.
  [[nodiscard]] Timestamp last_try_command_at() const;

 private:
  [[nodiscard]] bool apply(std::size_t at, const nlohmann::json& commands, Timestamp now);

  const std::vector<RouteState> routes_;
  const std::vector<std::shared_ptr<Gate>> gates_;
  const LogSink log_;
  mutable std::mutex mutex_;
  std::chrono::steady_clock::time_point commands_cached_until_{};
  std::vector<std::uint64_t> try_command_counts_;  ///< For each route, how many tries were ever asked for.
  Timestamp last_try_command_at_{};
};

}  // namespace waybill
