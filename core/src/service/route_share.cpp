#include "service/route_share.hpp"

#include <utility>

#include "waybill/forwarding_repository.hpp"

namespace waybill {

class RouteShare::Claims final : public ForwardingRepository {
 public:
  Claims(std::unique_ptr<IEventRepository> store, RouteShare& share)
      : ForwardingRepository(std::move(store)), share_(share) {}

  ClaimResult claim(const ClaimRequest& request) override {
    ClaimResult result = inner_->claim(request);
    share_.note_claim(request, result);
    return result;
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    share_.note_move();
    return inner_->settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    ExchangeResult result = inner_->exchange(settlements, request);
    share_.note_move();
    share_.note_claim(request, result.claimed);
    return result;
  }

 private:
  RouteShare& share_;
};

RouteShare::RouteShare(const StorePlan& plan) : plan_(plan), seen_(plan.gates.size()) {}

std::unique_ptr<IEventRepository> RouteShare::watch(std::unique_ptr<IEventRepository> store) {
  if (!plan_.shares_a_route()) return store;
  return std::make_unique<Claims>(std::move(store), *this);
}

bool RouteShare::may_have_more() const {
  const std::lock_guard lock(mutex_);
  for (std::size_t at = 0; at < seen_.size(); ++at) {
    const Gate& gate = *plan_.gates[at];
    if (plan_.destinations[at]->is_shared() && !seen_[at].empty && !gate.is_down() && !gate.is_paused()) return true;
  }
  return false;
}

bool RouteShare::has_news() {
  const std::lock_guard lock(mutex_);
  bool news = false;
  for (std::size_t at = 0; at < seen_.size(); ++at) {
    if (!plan_.destinations[at]->is_shared()) continue;
    const DestinationState state = plan_.gates[at]->state();
    const bool down = state.down_since || state.endpoints_paused > 0;
    if (std::exchange(seen_[at].down, down) != down) news = true;
  }
  return news;
}

void RouteShare::note_move() {
  const std::lock_guard lock(mutex_);
  for (Seen& route : seen_) route.empty = false;
}

void RouteShare::note_claim(const ClaimRequest& request, const ClaimResult& result) {
  const std::lock_guard lock(mutex_);
  for (std::size_t at = 0; at < seen_.size(); ++at)
    if (request.routes.at(at).take) seen_[at].empty = result.events.empty() && !result.more;
}

}  // namespace waybill
