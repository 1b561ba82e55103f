// Watches one store's claims on routes whose destination it shares with other stores of the same service. So the
// store's drain does not end too early, and the store learns of outages that another store has found.

#include "service/route_share.hpp"

#include <utility>

#include "waybill/forwarding_repository.hpp"

namespace waybill {

// A decorator of a worker's connection that reports claims and settlements to the SharedRouteTracker.
class SharedRouteTracker::ClaimObserver final : public ForwardingRepository {
 public:
  ClaimObserver(std::unique_ptr<IEventRepository> store, SharedRouteTracker& share)
      : ForwardingRepository(std::move(store)), tracker_(share) {}

  ClaimResult claim(const ClaimRequest& request) override {
    ClaimResult result = inner_->claim(request);
    tracker_.note_claim(request, result);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    tracker_.note_settlement();
    return inner_->settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    ExchangeResult result = inner_->exchange(settlements, request);
    tracker_.note_settlement();
    tracker_.note_claim(request, result.claimed);
    return result;
  }

 private:
  SharedRouteTracker& tracker_;
};

SharedRouteTracker::SharedRouteTracker(const StorePlan& plan) : plan_(plan) {
  for (std::size_t at = 0; at < plan.destinations.size(); ++at)
    if (plan.destinations[at]->is_shared()) shared_routes_.push_back({at});
}

std::unique_ptr<IEventRepository> SharedRouteTracker::wrap_connection(std::unique_ptr<IEventRepository> store) {
  return std::make_unique<ClaimObserver>(std::move(store), *this);
}

bool SharedRouteTracker::may_have_more() const {
  const std::lock_guard lock(mutex_);
  for (const SharedRoute& route : shared_routes_) {
    const Gate& gate = *plan_.gates[route.route_index];
    if (!route.was_found_empty && !gate.is_down() && !gate.is_paused()) return true;
  }
  return false;
}

bool SharedRouteTracker::has_availability_changed() {
  const std::lock_guard lock(mutex_);
  bool changed = false;
  for (SharedRoute& route : shared_routes_) {
    const DestinationState state = plan_.gates[route.route_index]->state();
    const bool is_destination_down = state.down_since || state.endpoints_paused > 0;
    if (std::exchange(route.is_destination_down, is_destination_down) != is_destination_down) changed = true;
  }
  return changed;
}

void SharedRouteTracker::note_settlement() {
  const std::lock_guard lock(mutex_);
  for (SharedRoute& route : shared_routes_) route.was_found_empty = false;
}

void SharedRouteTracker::note_claim(const ClaimRequest& request, const ClaimResult& result) {
  const std::lock_guard lock(mutex_);
  for (SharedRoute& route : shared_routes_)
    if (request.routes.at(route.route_index).take) route.was_found_empty = result.events.empty() && !result.more;
}

}  // namespace waybill
