// Sends the claimed events of a route in batches, for a transport that only implements ITransport::deliver(). If a
// batch makes the transport throw, its events are sent one by one to find the event that causes it.

#include "engine/relay/batch_sender.hpp"

#include <algorithm>
#include <utility>

#include "engine/flow/failure.hpp"
#include "waybill/in_order.hpp"

namespace waybill {
namespace {

/// Returns how many of the unsent events the next batch may have: twice as many as were answered in this one. It does
/// not get all, because a transport may encode or send all that it is given. If the transport left events unsent
/// although nothing failed, it would do so again, so the result is 0.
std::size_t next_batch_size(std::span<const Outcome> outcomes) {
  std::size_t answered = 0;
  bool has_failed = false;
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == Outcome::Kind::not_attempted && !(is_postponed(outcome) && outcome.claim_again)) continue;
    if (!outcome.maybe_all) ++answered;
    has_failed = has_failed || outcome.kind != Outcome::Kind::delivered;
  }
  return has_failed || answered == outcomes.size() ? 2 * answered : 0;
}

}  // namespace

void BatchSender::advance(IWindow& /*window*/, Duration /*wait*/) {
  const std::vector<BegunEvent*> batch = window_.begin_batch();
  if (batch.empty()) return;
  std::vector<Outcome> outcomes = send_batch(batch, batch.front()->budget);
  const std::size_t next = next_batch_size(outcomes);
  window_.end_batch(batch, std::move(outcomes), next);
}

// After a batch has made the transport throw, its events are sent one by one, so that only the event that causes the
// exception loses an attempt. Later batches are sent the same way, until one of them is finished within its time.
std::vector<Outcome> BatchSender::send_batch(std::span<BegunEvent* const> batch, Duration budget) {
  // deliver() needs the events in one array. They are copied only if they are no run in the array of their claim.
  std::vector<Event> copies;
  const auto are_apart = [](const BegunEvent* a, const BegunEvent* b) { return a->event + 1 != b->event; };
  if (std::adjacent_find(batch.begin(), batch.end(), are_apart) != batch.end())
    for (const BegunEvent* one : batch) copies.push_back(*one->event);
  const std::span<const Event> events(copies.empty() ? batch.front()->event : copies.data(), batch.size());
  const Duration started = window_.stopwatch_time();
  if (!sends_one_by_one_)
    if (std::optional<std::vector<Outcome>> outcomes = call_transport(events, budget)) return std::move(*outcomes);
  Duration left = budget;
  std::vector<Outcome> outcomes = deliver_in_order(events, [&](const Event& event) -> Outcome {
    left = budget - elapsed_since(started);
    if (left <= Duration{0}) return Outcome::not_attempted("the batch's time is up");
    return call_transport(std::span(&event, 1), left)->front();
  });
  sends_one_by_one_ = left <= Duration{0};
  return outcomes;
}

// Returns nullopt if a batch made the transport throw anything but TransportError, since one event may be the cause.
std::optional<std::vector<Outcome>> BatchSender::call_transport(std::span<const Event> events, Duration budget) const {
  std::vector<Outcome> outcomes;
  try {
    outcomes = route_.transport->deliver(events, budget);
  } catch (const TransportError& error) {
    outcomes.assign(events.size(), Outcome::unavailable(error.what()));
  } catch (const std::exception& error) {
    if (events.size() > 1) return std::nullopt;
    outcomes.push_back(Outcome::retry(std::string("the transport failed: ") + error.what()));
  }
  if (outcomes.size() != events.size()) {
    if (log_)
      log_(LogLevel::error, route_.name + ": the transport gave " + std::to_string(outcomes.size()) + " outcomes for " +
                                std::to_string(events.size()) + " events");
    outcomes.resize(events.size(), Outcome::not_attempted("the transport did not say"));
  }
  return outcomes;
}

}  // namespace waybill
