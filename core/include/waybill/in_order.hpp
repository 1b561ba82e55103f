#pragma once
// ITransport's ordering rule, for those who implement it: after the first event of an aggregate that is not delivered,
// the rest of that aggregate wait.

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

#include "waybill/transport.hpp"

namespace waybill {

/// One step of deliver_in_order(), for a transport that walks its batch in an order of its own.
template <class DeliverOne>
[[nodiscard]] Outcome deliver_in_turn(StoppedAggregates& stopped, const Event& event, const DeliverOne& deliver_one) {
  if (stopped.contains(event)) return Outcome::not_attempted("an earlier event of its aggregate was not delivered");
  Outcome outcome = deliver_one(event);
  if (outcome.kind != Outcome::Kind::delivered) stopped.stop(event);
  return outcome;
}

/// One outcome per event: that of `Outcome deliver_one(const Event&)`, which is not called for those that wait.
template <class DeliverOne>
[[nodiscard]] std::vector<Outcome> deliver_in_order(std::span<const Event> events, const DeliverOne& deliver_one) {
  std::vector<Outcome> outcomes;
  outcomes.reserve(events.size());
  StoppedAggregates stopped;
  for (const Event& event : events)
    outcomes.push_back(is_delivery_paused() ? Outcome::not_attempted("its destination was paused")
                                            : deliver_in_turn(stopped, event, deliver_one));
  return outcomes;
}

/// Applies the rule afterwards, for a transport that sends many events before it hears of any. One outcome per event.
inline void hold_back_followers(std::span<const Event> events, std::span<Outcome> outcomes) {
  StoppedAggregates stopped;
  for (std::size_t at = 0; at < events.size(); ++at)
    outcomes[at] = deliver_in_turn(stopped, events[at], [&](const Event&) { return std::move(outcomes[at]); });
}

}  // namespace waybill
