#pragma once
// The schemes of this folder.

#include "transports/internal/trial.hpp"

namespace waybill::transports {

/// With `trial`, as register_trial_transports() says.
void register_zmq(TransportRegistry& registry, const WouldListen& trial);

}  // namespace waybill::transports
