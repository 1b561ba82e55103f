#pragma once
// The health of anything that can fail on its own: a destination, one of its endpoints, or a handler.

#include <cstdint>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

enum class DestinationCondition : std::uint8_t {
  up,
  suspect,  ///< An event has failed, and none has arrived since. That may be the event's fault or the destination's.
  failing,  ///< Three different events have failed, and none has arrived since.
  down,     ///< It can't be reached, or has said that it takes nothing now.
};

}  // namespace waybill
