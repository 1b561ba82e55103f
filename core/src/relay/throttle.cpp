// Asks the route's flow control before each single delivery whether it may begin, and reports each outcome to it at
// once. So a pause or a lower rate also applies to events that are already claimed.

#include "relay/throttle.hpp"

#include "relay/gate_state.hpp"

namespace waybill {

Throttle::Answer Throttle::begin(const Event& event, std::size_t slots, std::size_t batch, Duration now,
                                 Ticket& ticket) {
  constexpr std::size_t kMostCounted = 1000;
  LockedGate gate(*route_.gate, &route_.retry, timeout_);
  const Moment moment = gate.tick(time_at_stopwatch_zero_.load() + now);
  FlowControl& whole = gate.whole();
  FlowControl* const own = gate.flow().find(event);
  if (whole.most_events(moment.time) == 0 || (own != nullptr && own->most_events(moment.time) == 0))
    return Answer::give_back;
  if (const Timestamp due = (own != nullptr ? *own : whole).take_retry_after(event); due > moment.time) {
    ticket.retry_after = due - moment.time;
    return Answer::give_back;
  }

  const auto is_at_limit = [&](const FlowControl& flow, std::size_t under_way) {
    if (batch != 0) return under_way >= flow.concurrency();
    if (!flow.has_room(under_way, moment.time)) return true;
    if (flow.next_begin() <= moment.time) return false;
    next_paced_start_ = std::min(next_paced_start_.value_or(Duration::max()), now + (flow.next_begin() - moment.time));
    return true;
  };
  if (is_at_limit(whole, under_way_)) return Answer::all_wait;
  if (under_way_by_endpoint_.size() > kMostCounted + under_way_)
    std::erase_if(under_way_by_endpoint_, [](const auto& one) { return one.second == 0; });
  const EndpointFields fields = gate.flow().fields();
  std::size_t* const count = fields.any() ? &under_way_by_endpoint_[Endpoint::of(fields, event)] : nullptr;
  if (own != nullptr && count != nullptr && is_at_limit(*own, *count)) return Answer::wait;

  whole.begin(event, under_way_ == 0, moment.time, gate.flow().settings_for_whole_destination(gate.settings()));
  if (own != nullptr) own->begin(event, count == nullptr || *count == 0, moment.time, gate.settings());
  const std::size_t load = std::max(++under_way_, std::min(batch, whole.concurrency()));
  ticket = {{moment, load, slots, batch == 0}, count != nullptr ? ++*count : load, count};
  return Answer::begun;
}

void Throttle::end(const Event& event, const Outcome& outcome, const Ticket& ticket, Duration now) {
  --under_way_;
  if (ticket.count_of_endpoint != nullptr) --*ticket.count_of_endpoint;
  LockedGate gate(*route_.gate, &route_.retry, timeout_);
  gate.flow().record(event, outcome, ticket.tried, ticket.load_at_endpoint,
                     gate.tick(time_at_stopwatch_zero_.load() + now), gate.settings());
}

}  // namespace waybill
