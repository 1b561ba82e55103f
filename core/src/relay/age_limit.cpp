#include "relay/age_limit.hpp"

#include <algorithm>

#include "waybill/wait.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMostAgesKnown = 10'000;

}  // namespace

// The first setting of a clock is left out of the sum, because start_of() recognises the times from before it.
void AgeLimit::observe_clock(Timestamp now, Duration stopwatch) {
  const Duration step = now - stopwatch - zero_.value_or(now - stopwatch);
  zero_ = now - stopwatch;
  if (step <= kClockTolerance || (now - step < kEarliestSetClock && now >= kEarliestSetClock)) return;
  skipped_ += step;
  stepped_to_ = now;
}

Timestamp AgeLimit::start_of(const Event& event, Timestamp now) const {
  // Nobody knows the age of an event from the future, or from before the clock was set, so it starts now.
  const auto trusted_start = [now](Timestamp time, Duration margin) {
    const bool was_unset = time < kEarliestSetClock && now >= kEarliestSetClock;
    return was_unset || time >= now - margin ? now : time + margin;
  };
  Timestamp start =
      trusted_start(std::max(event.create_time, event.next_retry_time.value_or(event.create_time)), zone_margin_);
  if (const auto found = known_.find(event.id); found != known_.end()) {
    const Known& known = found->second;
    if (known.created == event.create_time && known.published == event.published_time &&
        known.failures <= event.retry_count && event.fail_reason != kOlderThanMaxAge)
      start = std::min(start, trusted_start(known.start, Duration{0}));
  }
  return start;
}

void AgeLimit::note(const Event& event, const Settlement& settlement, Timestamp now) {
  if (settlement.command != Command::release && !settlement.next_retry_time) {
    known_.erase(event.id);
    return;
  }
  const bool costs_attempt = is_failure(settlement.command) && settlement.charge.value_or(AttemptCharge{}).attempts > 0;
  const Known known{start_of(event, now), event.create_time, event.published_time,
                    event.retry_count + (costs_attempt ? 1 : 0)};
  if (known_.size() >= kMostAgesKnown) known_.clear();  // Events that others have finished would stay for ever.
  known_.insert_or_assign(event.id, known);
}

Duration AgeLimit::age_of(const Event& event, Timestamp now) const {
  const Timestamp start = start_of(event, now);
  return now - (start < stepped_to_ ? std::min(start + skipped_, stepped_to_) : start);
}

}  // namespace waybill
