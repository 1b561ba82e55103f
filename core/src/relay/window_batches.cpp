// The part of Window (the buffer of claimed events) that serves a BatchSender. Such a sender takes the waiting events
// of a claim together, and reports all their outcomes at once. The top of window.cpp explains the states of an entry.

#include <algorithm>
#include <utility>

#include "relay/window.hpp"

namespace waybill {

std::vector<BegunEvent*> Window::begin_batch() {
  const Duration now = stopwatch_time();
  const std::lock_guard lock(mutex_);
  std::vector<BegunEvent*> batch;
  const auto claim =
      std::find_if(claims_.begin(), claims_.end(), [](const Claim& one) { return one.open_event_count > 0; });
  if (claim == claims_.end()) return batch;
  // All batches of a claim share one time budget. Once a tenth of it is used, the remaining events are given back: a
  // batch with much less than the budget could fail for want of time, and that would cost attempts.
  const Duration used =
      std::max(Duration{0}, now - claim->first_batch_began_at.emplace(claim->first_batch_began_at.value_or(now)));
  if (used > claim->settings.budget_per_delivery / 10) release_waiting_events(*claim, now);
  const std::size_t most = std::min(claim->next_batch_limit, claim->open_event_count);
  batch.reserve(most);
  for (auto entry = claim->entries.begin(); entry != claim->entries.end() && batch.size() < most; ++entry) {
    if (entry->state != State::waiting) continue;
    const Throttle::Decision answer = try_to_begin(*entry, most, now);
    if (answer == Throttle::Decision::give_back) continue;
    if (answer != Throttle::Decision::begun) break;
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
  claim.next_batch_limit = next;
  if (next == 0) release_waiting_events(claim, now);
  // A whole batch is worth a commit of its own.
  load_.must_record_now = true;
}

}  // namespace waybill
