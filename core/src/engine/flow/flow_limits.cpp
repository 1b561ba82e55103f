// Adapts an endpoint's rate limit and concurrency limit. flow_control.cpp decides which outcomes change them.

#include "engine/flow/flow_limits.hpp"

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>

namespace waybill {
namespace {

using namespace flow_constants;

/// Returns the rate that the sender would reach with all its slots. A limit above that has no effect.
double max_sender_rate(const DeliveryStart& tried, const RecentDeliveries& deliveries) noexcept {
  return static_cast<double>(tried.sender_slots) / Seconds{std::max<Duration>(deliveries.min_latency, 100us)}.count();
}

/// Returns whether the request has waited for earlier ones: the endpoint was still delivering those in the second half
/// of its time, and has delivered no clearly later one. A request that is slow by itself is overtaken, or is alone.
bool has_queued_at_receiver(const DeliveryStart& tried, Duration took, Duration timeout,
                            const RecentDeliveries& deliveries) noexcept {
  return tried.in_flight_count > 1 && deliveries.latest_start - tried.started_at.time < timeout / 20 &&
         deliveries.last.time - tried.started_at.time > took / 2;
}

}  // namespace

void RecentDeliveries::add(const DeliveryStart& tried, SequencedTime now) noexcept {
  decaying_count = in_last_second(now.time) + 1;
  last = now;
  min_latency_since_idle = std::min(min_latency_since_idle, now.time - tried.started_at.time);
  latest_start = std::max(latest_start, tried.started_at.time);
}

double RecentDeliveries::in_last_second(Timestamp now) const noexcept {
  return now == last.time ? decaying_count : decaying_count * std::exp(-Seconds{now - last.time}.count());
}

void AdaptiveRate::note_start(Timestamp now) noexcept {
  if (limit_ != kNoLimit)
    next_send_at_ = std::max(next_send_at_, now - kPacingSlack) + std::chrono::ceil<Duration>(Seconds{1 / limit_});
}

void AdaptiveRate::raise(const DeliveryStart& tried, const RecentDeliveries& deliveries) noexcept {
  if (limit_ == kNoLimit) return;
  const double most = kMaxRateGrowthPerRoundTrip / static_cast<double>(tried.in_flight_count);
  limit_ *= 1 + std::min(most, std::clamp(kRateGainPerAnswer / limit_, kMinRateGrowth, kMaxRateGrowth));
  if (limit_ >= max_sender_rate(tried, deliveries)) limit_ = kNoLimit;
}

// Only a request that began after the last cut can tell whether that was enough, and only if something was delivered
// since. Otherwise the refusals may be those of an outage.
void AdaptiveRate::note_refused_first_try(const DeliveryStart& tried, SequencedTime now,
                                          const RecentDeliveries& deliveries) noexcept {
  if (!tried.supports_pacing) return;
  refused_share_ += (1 - refused_share_) / kTriesInRefusedShare;
  const bool may_cut =
      tried.started_at.sequence_number > last_cut_.sequence_number && deliveries.has_any_since(last_cut_);
  if (may_cut && limit_ != kNoLimit) {
    peak_ = std::max(peak_, limit_);
    limit_ *= kLimitCutFactor;
    last_cut_ = now;
    if (limit_ < peak_ * kUselessCutShare || limit_ <= kMinRatePerSecond) {
      limit_ = kNoLimit;
      refused_share_ = 0;
    }
  } else if (may_cut && refused_share_ > kRefusedShareForLimit) {
    peak_ = 0;
    limit_ = std::max(kMinRatePerSecond, deliveries.in_last_second(now.time));
    last_cut_ = now;
    // Make the next request wait as well. Sent right after the burst it would be refused, and so cut the new limit
    // before that has been tried.
    note_start(now.time);
  }
  if (limit_ == kNoLimit) return;
  if (limit_ >= max_sender_rate(tried, deliveries) ||
      now.time - deliveries.last.time > kRateLimitExpiresAfter + 2 * deliveries.min_latency)
    limit_ = kNoLimit;
}

// The slow start is no firm limit, since the requests that fill it may hang by their own fault. So one more may begin
// for each round trip that passes without an answer.
Timestamp AdaptiveConcurrency::next_send_time(std::size_t under_way) const noexcept {
  const double excess = static_cast<double>(under_way + 1) - slow_start_limit_;
  if (excess <= 0) return {};
  const Seconds step = std::max(last_latency_, kMinSlowStartStep);
  return awaiting_answer_since_ + std::chrono::ceil<Duration>(excess * step);
}

void AdaptiveConcurrency::note_start(bool is_alone, bool is_down, Duration timeout, Timestamp now) noexcept {
  if (is_alone) awaiting_answer_since_ = now;
  // A receiver that is down may have crashed under a burst, so the next burst begins with one request.
  if (is_alone && is_down) {
    slow_start_limit_ = 1;
    last_latency_ = 0s;
  }
  if (!is_down && timeout == 0s) slow_start_limit_ = kNoLimit;
}

// At worst, a receiver handles one request after another, and its latency is then in proportion to the load. So each
// answer shows a load that is safe: the one at which it would have come just within the tolerated time. For a quick
// receiver that is far more than the slots. For a slow one that works in parallel, it grows with each round trip.
//
// Any answer may raise the limits to that load. Only one that has queued sets a firm limit, and only if it took half
// the timeout, or has left the slow start no room to grow. Otherwise a receiver whose answers take very different times
// would get too little.
void AdaptiveConcurrency::note_answer(const DeliveryStart& tried, Timestamp now, Duration timeout,
                                      const RecentDeliveries& deliveries) noexcept {
  const Duration took = std::max<Duration>(now - tried.started_at.time, 1us);
  const Duration quickest = std::min(deliveries.min_latency_since_idle, took);
  const Seconds tolerated = quickest + (timeout - quickest) * kToleratedQueueShare;
  const auto load = static_cast<double>(tried.in_flight_count);
  const double safe_load = timeout > 0s ? std::max(1.0, load * tolerated / took) : kNoLimit;
  slow_start_limit_ = std::max(slow_start_limit_, safe_load);
  last_latency_ = took;
  awaiting_answer_since_ = now;
  if ((is_near_timeout(took, timeout) || slow_start_limit_ < load + 1) && took > 2 * quickest &&
      has_queued_at_receiver(tried, took, timeout, deliveries))
    cut(safe_load, "queueing");
  // A slow answer shows room for only a fraction of a request more. While the limit is in use, those fractions add up.
  const double gain = load + 1 > limit_ ? std::max(safe_load / load - 1, 0.0) : 0;
  // A receiver that the load has brought down answers quickly until it crashes, so there the limit grows by one at
  // most.
  const double most = std::string_view{reason_} == "outage" ? limit_ + 1 : kNoLimit;
  if (now >= frozen_until_) limit_ = std::min(most, std::max(safe_load, limit_ + gain));
  if (limit_ >= static_cast<double>(tried.sender_slots)) limit_ = kNoLimit;
}

// Requests that share a slow link or a processor all time out, and no answer tells by how much they are too many. So
// the limit starts again from one, as in TCP. A request that was alone shared nothing, and may hang by its own fault.
void AdaptiveConcurrency::note_timeout(const DeliveryStart& tried, Timestamp now, Duration timeout,
                                       const RecentDeliveries& deliveries) noexcept {
  if (tried.in_flight_count > 1 && !deliveries.has_any_since(tried.started_at))
    cut(1, "timeouts");
  else if (has_queued_at_receiver(tried, now - tried.started_at.time, timeout, deliveries))
    cut(kLimitCutFactor * static_cast<double>(tried.in_flight_count), "queueing");
}

void AdaptiveConcurrency::cut(double most, const char* reason) noexcept {
  limit_ = std::clamp(most, 1.0, limit_);
  reason_ = reason;
}

// An outage may have any cause. One that begins while the load is being raised was caused by it: the receiver has
// crashed, or a batch was too large for the link. Events that hang look the same, but get no answer afterwards.

bool AdaptiveConcurrency::has_just_recovered(Timestamp now, const RecentDeliveries& deliveries) const noexcept {
  return last_outage_.length > 0s &&
         now - last_outage_.ended_at < kMinOutageDuration + kRecoveryRoundTrips * deliveries.min_latency;
}

void AdaptiveConcurrency::begin_possible_outage(const DeliveryStart& tried, SequencedTime now, bool is_down,
                                                bool is_ramping_up, const RecentDeliveries& deliveries) noexcept {
  if (is_down) ++slow_start_limit_;
  if (possible_outage_) return;
  const bool was_raised = is_ramping_up || has_just_recovered(now.time, deliveries) || tried.in_flight_count >= limit();
  possible_outage_ = PossibleOutage{now, was_raised && tried.sender_slots != kUnlimited ? tried.in_flight_count : 0,
                                    now.time - tried.started_at.time};
}

// An answer to a later request ends the possible outage, which counts if it took a second and several failures or a
// probe. If it began while the load was rising, and an answer soon shows that the events were not at fault
// (`shows_outage`), the concurrency is cut below that load and frozen for a while.
void AdaptiveConcurrency::end_possible_outage(Evidence evidence, const DeliveryStart& tried, SequencedTime now,
                                              const RecentDeliveries& deliveries) noexcept {
  if (possible_outage_ && tried.started_at.sequence_number > possible_outage_->started_at.sequence_number) {
    possible_outage_->length += now.time - possible_outage_->started_at.time;
    possible_outage_->ended_at = now.time;
    if (evidence.were_several && tried.started_at.time - possible_outage_->started_at.time >= kMinOutageDuration)
      last_outage_ = *possible_outage_;
    possible_outage_.reset();
  }
  if (last_outage_.in_flight_at_start < 2 || !evidence.shows_outage || !has_just_recovered(now.time, deliveries))
    return;
  cut(kLimitCutFactor * static_cast<double>(std::exchange(last_outage_.in_flight_at_start, 0)), "outage");
  frozen_until_ = now.time + std::min(kFreezeToOutageRatio * last_outage_.length, kLongestConcurrencyFreeze);
}

}  // namespace waybill
