#pragma once
// Plays a worker's part at a Gate without a relay, through the calls that a Lane and its Window make.

#include "engine/flow/destination_flow.hpp"
#include "engine/flow/sender_load.hpp"
#include "waybill/gate.hpp"

namespace waybill::test {

/// A pass, and the moment at which its deliveries began.
struct HeldPass : Gate::Pass {
  SequencedTime started_at{};
};

[[nodiscard]] inline HeldPass take_pass(Gate& gate, std::size_t most, Timestamp now) {
  return {gate.admit(most, {}, now), gate.flow_time(now)};
}

/// Takes one outcome for each event.
inline Gate::Report report_to(Gate& gate, HeldPass& pass, std::span<const Event> events,
                              std::span<const Outcome> outcomes, Timestamp now) {
  SenderLoad sender{.in_flight = outcomes.size()};
  for (std::size_t at = 0; at < outcomes.size(); ++at)
    gate.end(events[at], outcomes[at], sender, {{pass.started_at}}, gate.flow_time(now).time);
  return gate.report(pass, outcomes, now);
}

/// Reports outcomes whose events don't matter. They all count as those of one event.
inline Gate::News report_to(Gate& gate, HeldPass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  return report_to(gate, pass, std::vector<Event>(outcomes.size()), outcomes, now).destination;
}

}  // namespace waybill::test
