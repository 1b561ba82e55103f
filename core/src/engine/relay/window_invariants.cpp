// Checks the invariants of a Window (the buffer of claimed events) by recounting its events. All decisions to claim and
// to record rest on counts and links that are updated incrementally, and a wrong one would otherwise show much later,
// as a relay that stands still.

#include <algorithm>

#include "base/invariant.hpp"
#include "engine/flow/failure.hpp"
#include "engine/relay/window.hpp"

namespace waybill {

void Window::check_invariants() const {
  if (!are_invariant_checks_enabled()) return;
  WindowLoad counted;
  for (const Claim& claim : claims_) {
    const WindowLoad before = counted;
    for (const Entry& entry : claim.entries) {
      counted.waiting += entry.state == State::waiting || entry.state == State::awaiting_predecessor ? 1 : 0;
      counted.under_way += entry.state == State::under_way ? 1 : 0;
      counted.ready_to_record += entry.state == State::ended ? 1 : 0;
      counted.retries += entry.state < State::ended && is_retry(*entry.claimed) ? 1 : 0;
      counted.ready += entry.is_ready ? 1 : 0;
      invariant(!entry.is_ready || entry.state == State::waiting, "only an event that waits is ready");
    }
    invariant(claim.open_event_count == counted.waiting_or_under_way() - before.waiting_or_under_way(),
              "a claim counts its open events");
    invariant(claim.ended_indexes.size() == counted.ready_to_record - before.ready_to_record,
              "a claim lists its ended events");
    counted.bytes += claim.bytes;
  }
  invariant(load_.waiting == counted.waiting && load_.under_way == counted.under_way &&
                load_.ready_to_record == counted.ready_to_record,
            "a window counts its events by their states");
  invariant(load_.retries == counted.retries, "a window counts its retries");
  invariant(load_.bytes == counted.bytes, "a window's bytes are those of its claims");
  invariant(ready_entries_.size() == counted.ready, "each ready event is in the queue");
  invariant(std::is_sorted(ready_entries_.begin(), ready_entries_.end(),
                           [](auto* a, auto* b) { return a->sequence_number < b->sequence_number; }),
            "ready events are queued in the order of their claims");
  std::size_t linked = 0;
  for (const auto& [hash, aggregate] : aggregates_) linked += check_and_count_entries(aggregate);
  invariant(linked == counted.waiting_or_under_way(), "each open event is in the list of its aggregate");
}

std::size_t Window::check_and_count_entries(const Aggregate& aggregate) {
  std::size_t count = 0;
  std::size_t under_way = 0;
  std::size_t ready = 0;
  const Entry* before = nullptr;
  for (const Entry* entry = aggregate.first; entry != nullptr;
       before = entry, entry = entry->next_in_aggregate, ++count) {
    invariant(entry->previous_in_aggregate == before &&
                  (before == nullptr || before->sequence_number < entry->sequence_number),
              "an aggregate's events are linked in their order");
    invariant(entry->state < State::ended, "an event that has ended has left its aggregate");
    invariant(
        !entry->is_ready || before == nullptr || (is_probed(aggregate) && before->state == State::awaiting_predecessor),
        "only the first event of an aggregate is ready, or the next one of a probe");
    ready += entry->is_ready ? 1 : 0;
    under_way += entry->state == State::under_way ? 1 : 0;
  }
  invariant(before != nullptr && before == aggregate.last, "an aggregate has events, and knows its last one");
  invariant(under_way == aggregate.in_flight_count, "an aggregate counts its events under way");
  invariant(under_way > 0 || ready == 1, "an aggregate with nothing under way has an event that is ready");
  return count;
}

}  // namespace waybill
