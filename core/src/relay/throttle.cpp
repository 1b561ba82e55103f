// Asks the route's flow control before each single delivery whether it may begin, and reports each outcome to it at
// once. So a pause or a lower rate also applies to events that are already claimed.

#include "relay/throttle.hpp"

#include "flow/gate_state.hpp"

namespace waybill {

Throttle::Decision Throttle::try_begin(const Event& event, std::size_t slots, std::size_t batch, Duration now,
                                       Ticket& ticket) {
  constexpr std::size_t kMostCounted = 1000;
  LockedGate gate(*route_.gate, &route_.retry, timeout_);
  const SequencedTime moment = gate.next_sequenced_time(time_at_stopwatch_zero_.load() + now);
  FlowControl& whole = gate.whole_destination();
  FlowControl* const own = gate.flow().find(event);
  if (whole.claim_limit(moment.time) == 0 || (own != nullptr && own->claim_limit(moment.time) == 0))
    return Decision::give_back;
  if (const Timestamp due = (own != nullptr ? *own : whole).take_retry_after(event); due > moment.time) {
    ticket.retry_after = due - moment.time;
    return Decision::give_back;
  }

  const auto is_at_limit = [&](const FlowControl& flow, std::size_t under_way) {
    if (under_way >= flow.concurrency_limit()) return true;
    const Duration wait = flow.next_send_time(under_way) - moment.time;
    if (batch != 0 || wait <= Duration{0}) return false;
    next_paced_start_ = std::min(next_paced_start_.value_or(Duration::max()), now + wait);
    return true;
  };
  if (is_at_limit(whole, in_flight_count_)) return Decision::destination_at_limit;
  if (in_flight_by_endpoint_.size() > kMostCounted + in_flight_count_)
    std::erase_if(in_flight_by_endpoint_, [](const auto& one) { return one.second == 0; });
  const EndpointFields fields = gate.flow().endpoint_fields();
  std::size_t* const count = fields.any() ? &in_flight_by_endpoint_[Endpoint::of(fields, event)] : nullptr;
  if (own != nullptr && count != nullptr && is_at_limit(*own, *count)) return Decision::wait;

  whole.note_delivery_start(event, in_flight_count_ == 0, moment.time,
                            gate.flow().settings_for_whole_destination(gate.settings()));
  if (own != nullptr) own->note_delivery_start(event, count == nullptr || *count == 0, moment.time, gate.settings());
  const std::size_t load = std::max(++in_flight_count_, std::min(batch, whole.concurrency_limit()));
  ticket = {{moment, load, slots, batch == 0}, count != nullptr ? ++*count : load, count};
  return Decision::begun;
}

void Throttle::end(const Event& event, const Outcome& outcome, const Ticket& ticket, Duration now) {
  --in_flight_count_;
  if (ticket.endpoint_in_flight_counter != nullptr) --*ticket.endpoint_in_flight_counter;
  LockedGate gate(*route_.gate, &route_.retry, timeout_);
  gate.flow().record_outcome(event, outcome, ticket.delivery_start, ticket.in_flight_at_endpoint,
                             gate.next_sequenced_time(time_at_stopwatch_zero_.load() + now), gate.settings());
}

}  // namespace waybill
