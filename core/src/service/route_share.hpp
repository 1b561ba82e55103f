#pragma once
// In a service with several stores, routes to the same destination share one gate (its flow control and rate limit).
// This file tracks, for one of the stores, whether such a route still has events and whether its destination is down.

#include <memory>
#include <mutex>
#include <vector>

#include "service/store_plan.hpp"
#include "waybill/event_repository.hpp"

namespace waybill {

/// Tells one store's service what it would otherwise miss because a route's gate is shared. Thread-safe; it must
/// outlive the connections that it gives out.
///
/// When several stores deliver to one destination, a worker of another store may hold the gate, or may be the one to
/// find that the destination is down. This store's runner would then end a drain too early, or never record the outage.
class SharedRouteTracker {
 public:
  /// The plan must outlive it.
  explicit SharedRouteTracker(const StorePlan& plan);

  /// Wraps a worker's connection, so that this object sees its claims and settlements.
  [[nodiscard]] std::unique_ptr<IEventRepository> wrap_connection(std::unique_ptr<IEventRepository> store);
  /// Returns whether a drain must go on: a shared route is up and not paused, and no claim has found it empty since the
  /// last settlement. The runner itself stops when it finds the gate closed, even if another store's worker only held
  /// it for a moment.
  [[nodiscard]] bool may_have_more() const;
  /// Returns whether a shared destination has gone down or come back since the last call, even if another store found
  /// that out.
  [[nodiscard]] bool has_availability_changed();

 private:
  class ClaimObserver;
  void note_settlement();
  void note_claim(const ClaimRequest& request, const ClaimResult& result);

  const StorePlan& plan_;
  struct SharedRoute {
    std::size_t route_index{0};  ///< The route's position in the plan.
    bool was_found_empty{false};
    bool is_destination_down{false};
  };
  mutable std::mutex mutex_;
  std::vector<SharedRoute> shared_routes_;  ///< There is one for each route that is shared.
};

}  // namespace waybill
