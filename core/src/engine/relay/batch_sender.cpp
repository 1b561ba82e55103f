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

// The two methods of Window that only a BatchSender calls. The top of window.cpp explains the states of an entry.

std::vector<BegunEvent*> Window::begin_batch() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  std::vector<BegunEvent*> batch;
  const auto claim =
      std::find_if(claims_.begin(), claims_.end(), [](const Claim& one) { return one.open_event_count > 0; });
  if (claim == claims_.end()) return batch;
  // All batches of a claim share one time budget. Once a tenth of it is used, the remaining events are given back: a
  // batch with much less than the budget could fail for want of time, and that would cost attempts.
  if (!claim->settings.probe_roles.empty()) claim->first_batch_began_at = now;  // A probe has its own limit of time.
  const Duration used =
      std::max(Duration{0}, now - claim->first_batch_began_at.emplace(claim->first_batch_began_at.value_or(now)));
  if (used > claim->settings.budget_per_delivery / 10) release_waiting_events(*claim, now);
  const std::size_t most = std::min(claim->next_batch_limit, claim->open_event_count);
  batch.reserve(most);
  for (auto entry = claim->entries.begin(); entry != claim->entries.end() && batch.size() < most; ++entry) {
    if (entry->state != State::waiting || (is_probed(*entry->aggregate) && !entry->is_ready)) continue;
    const Gate::Decision answer = try_to_begin(*entry, most, now);
    if (answer == Gate::Decision::give_back) continue;
    if (answer != Gate::Decision::begun) break;
    entry->budget = claim->settings.budget_per_delivery - used;
    entry->times.is_batched_with_previous = !batch.empty();
    batch.push_back(&*entry);
  }
  return batch;
}

// Ends a batch in three passes. Events that were not attempted wait again, for a next batch of at most `next` events.
// Then come the successes, and the rest last, so that the flow control sees the batch's failures next to a success.
void Window::end_batch(std::span<BegunEvent* const> batch, std::vector<Outcome> outcomes, std::size_t next) {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  const auto for_each = [&](const auto& is_meant, const auto& end) {
    for (std::size_t at = 0; at < batch.size(); ++at)
      if (Entry& entry = static_cast<Entry&>(*batch[at]); entry.state == State::under_way && is_meant(outcomes[at]))
        end(entry, outcomes[at]);
  };
  const auto ends = [&](Entry& entry, Outcome& outcome) { finish(entry, std::move(outcome), now); };
  for_each([](const Outcome& one) { return one.kind == Outcome::Kind::not_attempted && !one.claim_again; },
           [&](Entry& entry, Outcome& outcome) {
             entry.outcome = std::move(outcome);
             return_to_waiting(entry, now);
           });
  for_each([](const Outcome& one) { return one.kind == Outcome::Kind::delivered; }, ends);
  for_each([](const Outcome&) { return true; }, ends);
  Claim& claim = *static_cast<Entry*>(batch.front())->claim;
  // Only a probe leaves an event of the batch open, and that needs a further batch.
  const auto is_open = [](BegunEvent* one) { return static_cast<Entry*>(one)->state == State::awaiting_predecessor; };
  if (next == 0 && std::any_of(batch.begin(), batch.end(), is_open)) next = 1;
  claim.next_batch_limit = next;
  if (next == 0) release_waiting_events(claim, now);
  // A whole batch is worth a commit of its own.
  load_.must_record_now = true;
}

}  // namespace waybill
