#pragma once
// These functions help a transport to keep ITransport's ordering rule: once an event is not delivered, the later events
// of its aggregate in the batch are not attempted.

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

#include "waybill/transport.hpp"

namespace waybill {

/// Does one step of deliver_in_order(), for a transport that walks through its batch in an order of its own.
template <class DeliverOne>
[[nodiscard]] Outcome deliver_in_turn(StoppedAggregates& stopped, const Event& event, const DeliverOne& deliver_one) {
  if (stopped.contains(event)) return Outcome::not_attempted("an earlier event of its aggregate was not delivered");
  Outcome outcome = deliver_one(event);
  if (outcome.kind != Outcome::Kind::delivered) stopped.stop(event);
  return outcome;
}

/// Calls `Outcome deliver_one(const Event&)` for each event whose turn has come, and returns one outcome per event.
template <class DeliverOne>
[[nodiscard]] std::vector<Outcome> deliver_in_order(std::span<const Event> events, const DeliverOne& deliver_one) {
  std::vector<Outcome> outcomes;
  outcomes.reserve(events.size());
  StoppedAggregates stopped;
  for (const Event& event : events)
    outcomes.push_back(is_delivery_paused() ? Outcome::not_attempted("the relay stops, or its destination was paused")
                                            : deliver_in_turn(stopped, event, deliver_one));
  return outcomes;
}

/// Applies the rule afterwards, for a transport that sends many events before any answer. Pass one outcome per event.
inline void hold_back_followers(std::span<const Event> events, std::span<Outcome> outcomes) {
  StoppedAggregates stopped;
  for (std::size_t at = 0; at < events.size(); ++at)
    outcomes[at] = deliver_in_turn(stopped, events[at], [&](const Event&) { return std::move(outcomes[at]); });
}

}  // namespace waybill
