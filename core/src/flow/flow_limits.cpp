// The part of FlowControl that adapts an endpoint's rate limit and concurrency limit. A limit is cut when the receiver
// refuses requests as too many, queues them, or crashes under them. It grows with each answer, and is lifted once the
// sender can't reach it. flow_control.cpp decides which outcomes change the limits. Its opening comment explains the
// parameter `tried` and the sequence numbers.

#include <algorithm>
#include <cmath>

#include "flow/flow_control.hpp"

namespace waybill {

using namespace flow_constants;

// A receiver that is far behind answers nothing in time, so no delivery can reveal its queue. Beyond the tolerated
// timeouts for each slot, the concurrency therefore also falls in inverse proportion to their streak.
std::size_t FlowControl::concurrency_limit() const noexcept {
  std::size_t most = concurrency_limit_ == kNoLimit ? kUnlimited : static_cast<std::size_t>(concurrency_limit_);
  if (timeout_streak_ / kToleratedTimeoutsPerSlot > sender_slots_)
    most = std::min(most, kToleratedTimeoutsPerSlot * sender_slots_ * sender_slots_ / timeout_streak_);
  return std::max<std::size_t>(most, 1);
}

// The slow start is no firm limit, since the requests that fill it may hang by their own fault. So one more may begin
// for each round trip that passes without an answer.
Timestamp FlowControl::next_send_time(std::size_t under_way) const noexcept {
  const double excess = static_cast<double>(under_way + 1) - slow_start_limit_;
  if (excess <= 0) return next_send_at_;
  const Seconds step = std::max(last_latency_, kMinSlowStartStep);
  return std::max(next_send_at_, awaiting_answer_since_ + std::chrono::ceil<Duration>(excess * step));
}

std::size_t FlowControl::starts_allowed_within(Duration time) const noexcept {
  return rate_limit_ == kNoLimit ? kUnlimited : 1 + static_cast<std::size_t>(rate_limit_ * Seconds{time}.count());
}

/// Returns whether the request has waited for earlier ones: the endpoint was still delivering those in the second half
/// of its time, and has delivered no clearly later one. A request that is slow by itself is overtaken, or is alone.
bool FlowControl::has_queued_at_receiver(const DeliveryStart& tried, Duration took,
                                         const FlowSettings& settings) const noexcept {
  return tried.in_flight_count > 1 && latest_success_start_ - tried.started_at.time < settings.timeout / 20 &&
         last_delivery_.time - tried.started_at.time > took / 2;
}

// At worst, a receiver handles one request after another, and its latency is then in proportion to the load. So each
// answer shows a load that is safe: the one at which it would have come just within the tolerated time. For a quick
// receiver that is far more than the slots. For a slow one that works in parallel, it grows with each round trip.
//
// Any answer may raise the limits to that load. Only one that has queued sets a firm limit, and only if it took half
// the timeout, or has left the slow start no room to grow. Otherwise a receiver whose answers take very different times
// would get too little.
void FlowControl::adapt_concurrency(const DeliveryStart& tried, Timestamp now, const FlowSettings& settings) noexcept {
  const Duration took = std::max<Duration>(now - tried.started_at.time, 1us);
  const Duration quickest = std::min(min_latency_since_idle_, took);
  const Seconds tolerated = quickest + (settings.timeout - quickest) * kToleratedQueueShare;
  const auto load = static_cast<double>(tried.in_flight_count);
  const double safe_load = settings.timeout > 0s ? std::max(1.0, load * tolerated / took) : kNoLimit;
  slow_start_limit_ = std::max(slow_start_limit_, safe_load);
  last_latency_ = took;
  awaiting_answer_since_ = now;
  if ((settings.is_near_timeout(took) || slow_start_limit_ < load + 1) && took > 2 * quickest &&
      has_queued_at_receiver(tried, took, settings))
    cut_concurrency(safe_load, "queueing");
  if (now >= concurrency_frozen_until_)
    concurrency_limit_ = std::clamp(safe_load, concurrency_limit_, concurrency_limit_ + 1);
  if (concurrency_limit_ >= static_cast<double>(tried.sender_slots)) concurrency_limit_ = kNoLimit;
}

double FlowControl::max_sender_rate(const DeliveryStart& tried) const noexcept {
  return static_cast<double>(tried.sender_slots) / Seconds{std::max<Duration>(min_latency_, 100us)}.count();
}

// A limit for the whole endpoint refuses events by chance, and so rarely the same one three times. An event that is
// refused so often has a limit of its own, such as its customer's. The cut that it caused is then undone.
void FlowControl::note_overload(unsigned repeats, const DeliveryStart& tried, SequencedTime now) noexcept {
  if (!tried.supports_pacing) return;
  if (repeats > 1) rate_limit_ /= kLimitCutFactor;
  if (repeats == 0 && tried.started_at.sequence_number > last_rate_cut_seq_ &&
      last_delivery_.sequence_number > last_rate_cut_seq_) {
    const double recent = recent_deliveries(now.time);
    // Cut to 70%, or further to twice the last second's deliveries (30 at least), but not below 70% of those.
    const double cut = std::min(kLimitCutFactor * std::min(rate_limit_, max_sender_rate(tried)),
                                std::max(kMinRateAfterSteepCut, 2 * recent));
    rate_limit_ = std::max({cut, std::min(rate_limit_, kLimitCutFactor * recent), kMinRatePerSecond});
    last_rate_cut_seq_ = now.sequence_number;
  }
  if (rate_limit_ >= max_sender_rate(tried) ||
      now.time - last_delivery_.time > kRateLimitExpiresAfter + 2 * min_latency_)
    rate_limit_ = kNoLimit;
}

/// Returns about how many there were in the last second.
double FlowControl::recent_deliveries(Timestamp now) const noexcept {
  return now == last_delivery_.time ? decaying_deliveries_
                                    : decaying_deliveries_ * std::exp(-Seconds{now - last_delivery_.time}.count());
}

void FlowControl::cut_concurrency(double most, const char* reason) noexcept {
  concurrency_limit_ = std::clamp(most, 1.0, concurrency_limit_);
  concurrency_reason_ = reason;
}

void FlowControl::raise_rate(const DeliveryStart& tried) noexcept {
  if (rate_limit_ == kNoLimit) return;
  const double most = kMaxRateGrowthPerRoundTrip / static_cast<double>(tried.in_flight_count);
  rate_limit_ *= 1 + std::min(most, std::clamp(kRateGainPerAnswer / rate_limit_, kMinRateGrowth, kMaxRateGrowth));
  if (rate_limit_ >= max_sender_rate(tried)) rate_limit_ = kNoLimit;
}

// An outage may have any cause. One that begins while the load is being raised was caused by it: the receiver has
// crashed, or a batch was too large for the link. Events that hang look the same, but get no answer afterwards.

bool FlowControl::has_just_recovered(Timestamp now) const noexcept {
  return last_outage_.length > 0s &&
         now - last_outage_.ended_at < kMinOutageDuration + kRecoveryRoundTrips * min_latency_;
}

void FlowControl::begin_possible_outage(const DeliveryStart& tried, SequencedTime now) noexcept {
  if (possible_outage_) return;
  const bool was_raised =
      ramp_claim_size_ != kUnlimited || has_just_recovered(now.time) || tried.in_flight_count >= concurrency_limit();
  possible_outage_ = PossibleOutage{now, was_raised && tried.sender_slots != kUnlimited ? tried.in_flight_count : 0,
                                    now.time - tried.started_at.time};
}

// An answer to a later request ends the possible outage, which counts if it took a second and several failures or a
// probe. If it began while the load was rising, and an answer soon shows that the events were not at fault
// (`shows_outage`), the concurrency is cut below that load and frozen for a while.
void FlowControl::end_possible_outage(bool shows_outage, const DeliveryStart& tried, SequencedTime now) noexcept {
  if (possible_outage_ && tried.started_at.sequence_number > possible_outage_->started_at.sequence_number) {
    possible_outage_->length += now.time - possible_outage_->started_at.time;
    possible_outage_->ended_at = now.time;
    if ((failure_streak_ > 1 || is_probing()) &&
        tried.started_at.time - possible_outage_->started_at.time >= kMinOutageDuration)
      last_outage_ = *possible_outage_;
    possible_outage_.reset();
  }
  if (last_outage_.in_flight_at_start < 2 || !shows_outage || !has_just_recovered(now.time)) return;
  cut_concurrency(kLimitCutFactor * static_cast<double>(std::exchange(last_outage_.in_flight_at_start, 0)), "outage");
  concurrency_frozen_until_ =
      now.time + std::min(kFreezeToOutageRatio * last_outage_.length, kLongestConcurrencyFreeze);
}

void FlowControl::report_limits(const std::string& endpoint, std::vector<EndpointLimit>& limits) const {
  if (rate_limit_ != kNoLimit)
    limits.push_back({endpoint, "overloaded", static_cast<std::size_t>(std::lround(rate_limit_))});
  if (const std::size_t most = concurrency_limit(); most != kUnlimited)
    limits.push_back(
        {endpoint, static_cast<double>(most) <= concurrency_limit_ - 1 ? "timeouts" : concurrency_reason_, most});
}

}  // namespace waybill
