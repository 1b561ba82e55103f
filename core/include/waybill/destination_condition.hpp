#pragma once
// The health of a destination as a state machine: its conditions, the signals that change them, and the transitions.
// The same machine serves anything that can fail on its own: a destination, one of its endpoints, or a handler.
#include <array>
#include <cstdint>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

enum class DestinationCondition : std::uint8_t {
  up,
  suspect,  ///< An event has failed, and none has arrived since. That may be the event's fault or the destination's.
  failing,  ///< Three different events have failed, and none has arrived since.
  down,     ///< It can't be reached, or has said that it takes nothing now.
};

enum class DestinationSignal : std::uint8_t {
  failed,        ///< An event has failed.
  third_failed,  ///< Three different events have now failed.
  delivered,     ///< An event has arrived, from this relay or from another.
  emptied,       ///< No failed event is left, so there is no evidence against the destination.
  unavailable,   ///< The outcome of a delivery was Outcome::Kind::unavailable.
  answered,      ///< A delivery had any other outcome, even a failure.
};

struct DestinationTransition {
  DestinationCondition from;
  DestinationSignal signal;
  DestinationCondition to;
};

/// A signal that has no row for a condition leaves it as it is.
inline constexpr std::array<DestinationTransition, 10> kDestinationTransitions{{
    {DestinationCondition::up, DestinationSignal::failed, DestinationCondition::suspect},
    {DestinationCondition::suspect, DestinationSignal::third_failed, DestinationCondition::failing},
    {DestinationCondition::suspect, DestinationSignal::delivered, DestinationCondition::up},
    {DestinationCondition::failing, DestinationSignal::delivered, DestinationCondition::up},
    {DestinationCondition::suspect, DestinationSignal::emptied, DestinationCondition::up},
    {DestinationCondition::failing, DestinationSignal::emptied, DestinationCondition::up},
    {DestinationCondition::up, DestinationSignal::unavailable, DestinationCondition::down},
    {DestinationCondition::suspect, DestinationSignal::unavailable, DestinationCondition::down},
    {DestinationCondition::failing, DestinationSignal::unavailable, DestinationCondition::down},
    {DestinationCondition::down, DestinationSignal::answered, DestinationCondition::up},
}};

[[nodiscard]] constexpr DestinationCondition next_condition(DestinationCondition from,
                                                            DestinationSignal signal) noexcept {
  for (const DestinationTransition& row : kDestinationTransitions)
    if (row.from == from && row.signal == signal) return row.to;
  return from;
}

}  // namespace waybill
