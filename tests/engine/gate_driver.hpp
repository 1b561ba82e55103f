#pragma once
// Plays a worker's part at a Gate without a relay, through the calls that RouteWindow, Throttle and OutcomeSettler
// make.

#include "flow/gate_state.hpp"

namespace waybill::test {

/// A pass, and the moment at which its deliveries began.
struct HeldPass : Gate::Pass {
  SequencedTime started_at{};
};

[[nodiscard]] inline HeldPass take_pass(const Gate& gate, std::size_t most, Timestamp now) {
  LockedGate locked(gate);
  now = locked.flow_time_from_store_time(now);
  return {locked.admit(most, {}, now), locked.next_sequenced_time(now)};
}

/// Takes one outcome for each event.
inline Gate::Report report_to(const Gate& gate, HeldPass& pass, std::span<const Event> events,
                              std::span<const Outcome> outcomes, Timestamp now) {
  LockedGate locked(gate);
  now = locked.flow_time_from_store_time(now);
  for (std::size_t at = 0; at < outcomes.size(); ++at)
    locked.flow().record_outcome(events[at], outcomes[at], {pass.started_at}, 1, locked.next_sequenced_time(now),
                                 locked.settings());
  return locked.account_outcomes(pass, outcomes, now);
}

/// Reports outcomes whose events don't matter. They all count as those of one event.
inline Gate::News report_to(const Gate& gate, HeldPass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  return report_to(gate, pass, std::vector<Event>(outcomes.size()), outcomes, now).destination;
}

}  // namespace waybill::test
