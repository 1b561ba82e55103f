// The rules that all kinds of leases share. A lease ends at a time of the store's clock, so setting that clock (a
// "step") would make it expire early or last too long. StepDetector finds steps by comparing the clock with a steady
// one, and Lease::corrected() moves a lease so that it survives them. See docs/concepts/clocks.md.

#include "core/internal/lease.hpp"

#include <algorithm>

namespace waybill {

ClockReading StepDetector::read(Timestamp now, std::optional<Duration> steady) noexcept {
  last_reading_ = WallAndSteadyTime{now, steady.value_or(Duration{0})};
  if (!accepted_reading_) return {now, now};
  return {now, steady ? accepted_reading_->now + (*steady - accepted_reading_->steady)
                      : std::max(accepted_reading_->now, now)};
}

Duration Lease::heartbeat_interval(Duration length) noexcept {
  return std::max<Duration>(length / 3, std::chrono::milliseconds{1});
}

std::optional<Lease> Lease::corrected(const ClockReading& clock) const noexcept {
  if (const auto length = length_if_ahead(Wait{Status::in_progress, until, since, {}}, clock.now))
    return starting(clock.now, *length);
  // A lease that began after the unstepped time was taken, or corrected by somebody else, since the step.
  if (!clock.has_stepped_forward() || !holds_at(clock.unstepped) || is_ahead(since, clock.unstepped))
    return std::nullopt;
  return starting(clock.now, until - clock.unstepped);
}

}  // namespace waybill
