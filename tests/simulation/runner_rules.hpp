#pragma once
// What RelayRunner makes of a step.

#include "waybill/relay.hpp"

namespace waybill::simulation {

[[nodiscard]] inline bool wants_step_at_once(Relay& relay, const StepResult& result) {
  return result.more || relay.in_flight().size() > result.locked + result.under_way ||
         (result.claimed > 0 && result.under_way == 0);
}

}  // namespace waybill::simulation
