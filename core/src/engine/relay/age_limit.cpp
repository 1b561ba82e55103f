// Computes how old a claimed event is at least, so that the relay can expire events that are older than their route's
// max_age. Clock jumps and unknown time zones must never make an event seem older than it is.
//
// An age starts when the event was created or became due, whichever is later. A failed attempt overwrites the due time
// in the row, so the start is remembered in memory for events that go back to the store. If it is forgotten, an event
// only expires later than it might.

#include "engine/relay/age_limit.hpp"

#include <algorithm>

#include "core/internal/wait.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxRememberedAges = 10'000;

}  // namespace

// Detects a step of the clock forward by comparing it with a steady stopwatch, and adds up such steps. The first
// setting of a clock is left out of the sum, because age_start_of() recognises the times from before it.
void AgeLimit::observe_clock(Timestamp now, Duration stopwatch) {
  const Duration step = now - stopwatch - clock_at_stopwatch_zero_.value_or(now - stopwatch);
  clock_at_stopwatch_zero_ = now - stopwatch;
  if (step <= kClockTolerance || (now - step < kEarliestSetClock && now >= kEarliestSetClock)) return;
  total_clock_jump_ += step;
  last_clock_jump_to_ = now;
}

Timestamp AgeLimit::age_start_of(const Event& event, Timestamp now) const {
  // Nobody knows the age of an event from the future, or from before the clock was set, so it starts now.
  const auto trusted_start = [now](Timestamp time, Duration margin) {
    const bool was_unset = time < kEarliestSetClock && now >= kEarliestSetClock;
    return was_unset || time >= now - margin ? now : time + margin;
  };
  Timestamp start =
      trusted_start(std::max(event.create_time, event.next_retry_time.value_or(event.create_time)), time_zone_margin_);
  if (const auto found = age_starts_by_id_.find(event.id); found != age_starts_by_id_.end()) {
    const RememberedAgeStart& known = found->second;
    // The remembered start is void if the id now belongs to another event, or an operator has retried or resent it.
    if (known.event_create_time == event.create_time && known.event_published_time == event.published_time &&
        known.failed_attempts <= event.retry_count && event.fail_reason != kOlderThanMaxAge)
      start = std::min(start, trusted_start(known.start, Duration{0}));
  }
  return start;
}

void AgeLimit::record_settlement(const Event& event, const Settlement& settlement, Timestamp now) {
  if (settlement.command != Command::release && !settlement.next_retry_time) {
    age_starts_by_id_.erase(event.id);
    return;
  }
  const bool costs_attempt = is_failure(settlement.command) && settlement.charge.value_or(AttemptCharge{}).attempts > 0;
  const RememberedAgeStart known{age_start_of(event, now), event.create_time, event.published_time,
                                 event.retry_count + (costs_attempt ? 1 : 0)};
  if (age_starts_by_id_.size() >= kMaxRememberedAges)
    age_starts_by_id_.clear();  // Events that others have finished would stay for ever.
  age_starts_by_id_.insert_or_assign(event.id, known);
}

// A start from before the last step of the clock is moved forward by all steps, but not beyond the end of the last one.
Duration AgeLimit::age_of(const Event& event, Timestamp now) const {
  const Timestamp start = age_start_of(event, now);
  return now - (start < last_clock_jump_to_ ? std::min(start + total_clock_jump_, last_clock_jump_to_) : start);
}

// The event is rejected and cancelled in one step, as with `cancel_dead`. That counts an attempt, which is how
// subscriptions tell that only the route has given up.
void AgeLimit::cancel_too_old(std::vector<Event>& events, const Route& route, const RelayOptions& options,
                              Timestamp now, PendingSettlements& done) {
  std::erase_if(events, [&, most = route.max_age.value_or(Duration::max())](const Event& event) {
    if (age_of(event, now) <= most || is_critical(options, event.event_type)) return false;
    done.add({token_of(event), Command::reject, {}, std::string(kOlderThanMaxAge), true, route.name}, &route,
             event.event_type);
    done.event_infos.back().is_too_old = true;
    record_settlement(event, done.settlements.back(), now);
    return true;
  });
}

}  // namespace waybill
