// A Gate combines the flow control and the rate limit of one destination. This file has those of its released methods
// that the relay itself does not use. They serve programs that deliver by themselves or inspect breakers, and translate
// between that interface and the gate's FlowControl objects.
//
// whole_destination() is the FlowControl of the whole destination, and flow() has those of its endpoints. They run on a
// time of their own that never goes back (relay/gate_state.hpp), so times are converted from and to the store's.

#include "relay/failure.hpp"
#include "relay/gate_state.hpp"

namespace waybill {

// Gate::doubts() returns this type. It is empty, and exists only so that released programs compile.
class DoubtfulFailures {};

namespace {

/// Returns a Breaker whose condition and times mirror those of the flow control.
Breaker as_breaker(const FlowControl& flow, const LockedGate& gate) {
  Breaker breaker(gate.settings().breaker_options);
  if (const std::optional<Timestamp> delivered = flow.last_delivery_time())
    breaker.delivered(gate.to_store_time(*delivered), {});
  if (flow.failure_run()) breaker.adopt(shifted_in_time(*flow.failure_run(), -gate.settings().clock_offset));
  if (const std::optional<Timestamp> since = flow.down_since())
    breaker.unavailable(gate.to_store_time(*since), flow.next_try_time(gate.settings()) - *since);
  return breaker;
}

}  // namespace

Gate::Pass Gate::admit(std::size_t most, Timestamp now) {
  LockedGate gate(*this);
  return gate.admit(most, {}, gate.flow_time_from_store_time(now));
}

std::vector<std::size_t> Gate::screen(std::span<const Event> events, Timestamp now) {
  LockedGate gate(*this);
  now = gate.flow_time_from_store_time(now);
  std::vector<std::size_t> held;
  for (std::size_t at = 0; at < events.size(); ++at) {
    FlowControl* const own = gate.flow().find(events[at]);
    if (own != nullptr && own->claim_limit(now) == 0) {
      held.push_back(at);
      continue;
    }
    if (own != nullptr) own->note_delivery_start(events[at], false, now, gate.settings());
    if (!gate.whole_destination().is_probing())
      gate.whole_destination().note_delivery_start(events[at], false, now,
                                                   gate.flow().settings_for_whole_destination(gate.settings()));
  }
  return held;
}

Gate::News Gate::report(Pass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  return report(pass, {}, outcomes, now).destination;
}

Gate::Report Gate::report(Pass& pass, std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now) {
  return report(pass, events, outcomes, std::vector(events.size(), FailureWeight::full), now);
}

// Deliveries go first, so that any of them outweighs the failures of its batch.
Gate::Report Gate::report(Pass& pass, std::span<const Event> events, std::span<const Outcome> outcomes,
                          std::span<const FailureWeight> weights, Timestamp now) {
  LockedGate gate(*this);
  now = gate.flow_time_from_store_time(now);
  const DeliveryStart tried{{now, pass.number_ != 0 ? pass.number_ : gate.next_sequenced_time(now).sequence_number}};
  const Event unknown;
  for (const bool takes_deliveries : {true, false})
    for (std::size_t at = 0; at < outcomes.size(); ++at) {
      Outcome outcome = outcomes[at];
      if ((outcome.kind == Outcome::Kind::delivered) != takes_deliveries || is_withheld_by_gate(outcome)) continue;
      // Without its event, a failure belongs to no endpoint and to no run.
      if (at >= events.size()) outcome.endpoint = {};
      gate.flow().record_outcome(at < events.size() ? events[at] : unknown, outcome, tried, 1,
                                 gate.next_sequenced_time(now), gate.settings(),
                                 at < events.size() ? weights[at] : FailureWeight::none);
    }
  return gate.account_outcomes(pass, outcomes, now);
}

Timestamp Gate::next_time_for(const Event& event, Timestamp now) {
  const Timestamp for_whole_destination = next_time(now);
  const LockedGate gate(*this);
  const FlowControl* const own = gate.flow().find(event);
  return own != nullptr ? std::max(for_whole_destination, gate.to_store_time(own->pause_end())) : for_whole_destination;
}

bool Gate::remembers(const Event& event) const {
  const LockedGate gate(*this);
  const FlowControl* const own = gate.flow().find(event);
  return own != nullptr && !own->is_healthy_and_unlimited();
}

Breaker Gate::breaker_for(const Event& event, const Outcome& outcome) const {
  const LockedGate gate(*this);
  return as_breaker(gate.flow().flow_control_for(event, outcome), gate);
}

void Gate::for_each_run(const std::function<void(const FailureUnit&, const Breaker&)>& visit) const {
  const LockedGate gate(*this);
  gate.flow().for_each_flow_control([&](const FailureUnit& unit, const FlowControl& flow) {
    if (flow.failure_run()) visit(unit, as_breaker(flow, gate));
  });
}

void Gate::adopt_run(const FailureUnit& unit, const FailureRun& run) {
  const LockedGate gate(*this);
  if (FlowControl* const flow = gate.flow().find_or_add(unit))
    flow->merge_stored_failure_run(shifted_in_time(run, gate.settings().clock_offset));
}

void Gate::end_run(const FailureUnit& unit) {
  LockedGate gate(*this);
  gate.end_failure_run(unit, shared_->last_sequenced_time.time);
}

DoubtfulFailures& Gate::doubts() const noexcept {
  static DoubtfulFailures none;
  return none;
}

}  // namespace waybill
