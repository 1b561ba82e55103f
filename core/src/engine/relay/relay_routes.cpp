// Asks a relay's lanes what its next claim may take, and hands each of them its route's share of the claimed events. A
// worker of a runner has one lane. A Relay that a program steps by itself may have several.

#include <algorithm>
#include <map>

#include "engine/relay/relay_impl.hpp"

namespace waybill {

PendingSettlements Relay::Impl::new_settlements() {
  PendingSettlements done;
  if (std::any_of(routes.begin(), routes.end(), [](const Route& route) { return route.max_age.has_value(); }))
    done.on_settlement = std::bind_front(&AgeLimit::record_settlement, &age_limit_);
  return done;
}

// One claim serves all routes, because a store can pass over the events of other routes quickly only for as long as
// its claims name the same ones.
std::vector<Relay::Impl::Share> Relay::Impl::admit(ClaimRequest& request) {
  request.full_scan = full_scan_requests;
  if (options_.partitions) request.partitions = options_.partitions();
  std::size_t most = request.partitions.bits != 0 ? options_.claim.limit : 0;
  const Timestamp now = time_for_gates();
  std::vector<Share> shares;
  for (const Route& route : routes) {
    if (route.max_age && options_.stopwatch) age_limit_.observe_clock(now, options_.stopwatch());
    if (!route.transport) {
      request.routes.push_back({route.pattern, false});
      continue;
    }
    Lane& lane = lanes[shares.size()];
    if (shares.emplace_back(Share{&lane, lane.admit(request, most, now)}).pass.is_single()) most = 1;
  }
  request.limit = std::min(request.limit, most);
  return shares;
}

// With order by aggregate, an event that follows one for another route must wait until that one is settled, so the rest
// of its aggregate is released for a later claim.
void Relay::Impl::divide(std::vector<Event> claimed, std::span<Share> shares, PendingSettlements& done) {
  if (shares.size() == 1) {
    shares.front().events = std::move(claimed);
    return;
  }
  std::map<std::pair<std::string, std::string>, const Route*> routes_of_aggregates;
  for (Event& event : claimed) {
    const Route* const route = route_of(event.publish_channel, event.topic);
    const auto share = std::ranges::find(shares, route, [](const Share& one) { return &one.lane->route(); });
    const Route*& first =
        routes_of_aggregates.try_emplace({event.aggregate_type, event.aggregate_id}, route).first->second;
    if (first != route && options_.claim.ordering == Ordering::aggregate) first = nullptr;
    if (share == shares.end())
      done.release(event);
    else if (first == nullptr)
      share->lane->release(event, done);
    else
      share->events.push_back(std::move(event));
  }
}

void Relay::Impl::dispatch(std::vector<Event> claimed, std::vector<Share> shares) {
  PendingSettlements done = new_settlements();
  const std::size_t count = claimed.size();
  divide(std::move(claimed), shares, done);
  // The routes take turns in going first, since a slow one may use up the time of those after it.
  std::rotate(shares.begin(), shares.begin() + static_cast<std::ptrdiff_t>(claim_count_++ % shares.size()),
              shares.end());
  bool has_work = false;
  for (auto& [lane, pass, events] : shares) {
    const Timestamp now = last_known_time();
    const Route& route = lane->route();
    if (route.max_age && options_.stopwatch) age_limit_.observe_clock(now, options_.stopwatch());
    if (route.max_age) age_limit_.cancel_too_old(events, route, options_, now, done);
    // The row gets this limit with its first failure, so an event that arrives at once costs no write for it.
    for (Event& event : events) event.max_retry_count = attempt_limit(route, traits_, event.id, event.max_retry_count);
    has_work = lane->add(std::move(events), count, std::move(pass), now, done);
    if (delivers_beside_steps || !has_work) continue;
    while (has_work) has_work = lane->deliver(Duration{0});
    lane->take_settlements(last_known_time(), done);
  }
  queue_for_settlement(std::move(done));
  if (has_work) options_.on_work();
}

}  // namespace waybill
