#pragma once
// What RelayRunner makes of a step.

#include <algorithm>

#include "waybill/relay.hpp"

namespace waybill::simulation {

[[nodiscard]] inline bool wants_step_at_once(Relay& relay, const StepResult& result) {
  return result.more || relay.in_flight().size() > result.locked + result.under_way ||
         (result.claimed > 0 && result.under_way == 0);
}

/// The first outcome ends the wait. If it is due in a moment, the worker lets others join it.
[[nodiscard]] inline Duration wait_after_outcomes(Relay& relay, Duration record_within) {
  const Duration due = relay.step_due_in().value_or(Duration::max());
  return due <= record_within / 10 ? due : Duration{0};
}

/// This is one heartbeat. The tokens are sorted, because their order differs from one library to the next.
inline void extend_leases(Relay& relay, IEventRepository& store, Duration lease) {
  std::vector<Token> tokens = relay.in_flight().tokens();
  std::sort(tokens.begin(), tokens.end(), [](const Token& a, const Token& b) { return a.id < b.id; });
  if (!tokens.empty()) (void)store.extend(tokens, lease);
}

}  // namespace waybill::simulation
