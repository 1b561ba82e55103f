// Detects leases and retry delays that began before the clock was set back. Such a wait seems to begin in the future,
// and would last too long if its end were trusted. A row does not store when its wait began, so that is inferred from
// the times of its last change and its last claim. See docs/concepts/clocks.md.

#include "core/internal/wait.hpp"

#include <algorithm>

#include "waybill/lifecycle.hpp"

namespace waybill {
namespace {

constexpr Duration kMinTimeZoneOffset = std::chrono::minutes{30};
constexpr Duration kMaxTimeZoneOffset = std::chrono::hours{14} + kClockTolerance;

// A lease must never come out shorter than its owner thinks. A heartbeat after a small step leaves the claim ahead and
// the lease right, so the claim's time counts only where `changed` can't be a heartbeat's.
std::optional<Timestamp> start_of_lease(const Wait& wait, Timestamp now) {
  const bool fits = wait.changed && *wait.changed < wait.end;
  const Timestamp claimed = wait.claimed.value_or(now);
  if (is_ahead(claimed, now) && claimed < wait.end && (!fits || wait.changed < claimed - kMaxTimeZoneOffset))
    return claimed;
  return fits ? wait.changed : std::nullopt;
}

// The claim's time is the later one if the clock was set back between the claim and the settlement.
std::optional<Timestamp> start_of_wait(const Wait& wait, Timestamp now) {
  if (wait.status == Status::in_progress) return start_of_lease(wait, now);
  if (wait.status == Status::pending && !wait.claimed && !wait.has_failed) return std::nullopt;
  // A retry time before its claim was computed by the new clock, whereas a release keeps a time of the old one.
  if (wait.status == Status::failed && wait.claimed > wait.end) return wait.changed;
  return std::max(wait.changed, wait.claimed);
}

}  // namespace

std::optional<Duration> length_if_ahead(const Wait& wait, Timestamp now) noexcept {
  const Timestamp start = start_of_wait(wait, now).value_or(now);
  if (wait.end <= now || !is_ahead(start, now)) return std::nullopt;
  return std::max(wait.end - start, Duration{0});
}

std::optional<Wait> wait_of(const Event& event) noexcept {
  const auto end = event.publish_status == Status::in_progress ? event.lock_until : event.next_retry_time;
  if (!end || is_final(event.publish_status) || is_dead(event)) return std::nullopt;
  return Wait{event.publish_status, *end, event.update_time, event.last_publish_time, event.fail_reason.has_value()};
}

void set_wait(Event& event, const Wait& wait) noexcept {
  (wait.status == Status::in_progress ? event.lock_until : event.next_retry_time) = wait.end;
  event.update_time = wait.changed.value_or(event.update_time);
  event.last_publish_time = wait.claimed;
}

std::optional<Duration> length_if_ahead(const Event& event, Timestamp now) noexcept {
  std::optional<Wait> wait = wait_of(event);
  if (!wait) return std::nullopt;
  if (may_be_local_time(*wait, now)) wait->changed.reset();
  return length_if_ahead(*wait, now);
}

bool may_be_local_time(const Wait& wait, Timestamp now) noexcept {
  const Timestamp changed = wait.changed.value_or(now);
  if (wait.status == Status::in_progress || !is_ahead(changed, now) || changed > now + kMaxTimeZoneOffset) return false;
  const bool requeued = changed == wait.end;
  return !requeued && wait.claimed < changed - kMinTimeZoneOffset;
}

}  // namespace waybill
