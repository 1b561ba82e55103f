// Implements Breaker, a circuit breaker for one destination. It is a released class, kept for programs that deliver by
// themselves. The relay uses FlowControl (relay/flow_control.hpp) instead.
//
// The breaker is open during a pause, then lets one event through as a probe, and closes when the destination answers.
// After that, the allowed batch size doubles with each success (the "ramp").
//
// The failures since the last delivery are a "run". They make the destination `suspect`, and `failing` from the third
// different event on; signal() makes these transitions (destination_condition.hpp). During a run, retries may be held
// back and sent a few at a time as probes (a "round"), and a long run may throttle all events to three a second (the
// "trickle"). The argument `probing` says which of these measures apply.

#include "waybill/breaker.hpp"

#include <algorithm>

#include "waybill/wait.hpp"

namespace waybill {
namespace {

constexpr std::size_t kRampUpEndBatchSize = 1024;  // from here on a batch is not shortened any more
constexpr Duration kMaxHonouredRetryAfter = std::chrono::hours{24};
/// A proportional pause is the length of the trouble so far, divided by this.
constexpr int kFailingTimeToPauseRatio = 5;
/// A round has several probes, so that a few bad events can't keep a destination shut. It ends before they are due
/// again.
constexpr std::size_t kProbeEventsPerRound = 5;
constexpr Duration kMaxProbeRoundDuration = std::chrono::milliseconds{400};
/// After this many failures in a row, Probing::trickles throttles the destination to three events a second. A receiver
/// that fails half of its requests at random produces such a streak only once in 65,000 tries.
constexpr std::size_t kFailuresBeforeThrottling = 16;
constexpr Duration kThrottledSendInterval = std::chrono::milliseconds{333};
constexpr Duration kMaxThrottleCredit = 5 * kThrottledSendInterval;
constexpr Duration kBreakerProbeOverdueAfter = std::chrono::seconds{2};

}  // namespace

void Breaker::signal(DestinationSignal signal) noexcept { condition_ = next_condition(condition_, signal); }

Breaker::State Breaker::state(Timestamp now) const noexcept {
  if (!is_down()) return State::closed;
  // A clock that stepped back must not keep the route shut for longer than one pause.
  return now < open_until_ && open_until_ - now <= pause_ ? State::open : State::probing;
}

std::size_t Breaker::allowance(Timestamp now) const noexcept {
  switch (state(now)) {
    case State::open:
      return 0;
    case State::probing:
      return 1;
    case State::closed:
      break;
  }
  return ramp_;
}

void Breaker::succeeded() noexcept {
  if (is_down()) {
    ramp_ = 2;
    next_round_ = {};
  } else if (ramp_ != kAll) {
    ramp_ = ramp_ * 2 < kRampUpEndBatchSize ? ramp_ * 2 : kAll;
  }
  signal(DestinationSignal::answered);
  follow_run();
  pause_ = Duration{0};
}

void Breaker::unavailable(Timestamp now, Duration retry_after) noexcept { refused(now, retry_after, {}, false); }

// Opens the breaker. The pause doubles with each refusal, or with Probing::in_proportion is a fifth of the outage so
// far. `in_doubt` says that the event itself may be the cause. With proportional pauses, new events then wait only for
// the first pause, while retries wait for their next round. A longer Retry-After always wins.
void Breaker::refused(Timestamp now, Duration retry_after, Probing probing, bool in_doubt) noexcept {
  forget_delivery_after(now);
  Duration pause = std::min(is_down() ? pause_ * 2 : options_.first_pause, options_.max_pause);
  // A response between two refusals does not end the outage unless an event was delivered, since a gateway may reject a
  // bad event by itself while the receiver behind it is down.
  const bool goes_on = is_down() || (delivered_at_ < down_since_ && now - open_until_ <= options_.max_pause);
  if (!goes_on || now < down_since_) down_since_ = now;
  if (run_) run_->joined = std::max(run_->joined, down_since_);
  signal(DestinationSignal::unavailable);
  const bool in_proportion = probing.in_proportion && !options_.always_doubles;
  in_doubt_ = probing.in_proportion && in_doubt;
  if (in_proportion) pause = in_doubt_ ? options_.first_pause : proportional_pause(now);
  if (in_doubt_ && (now >= next_round_ || next_round_ - now > proportional_pause(now))) rest_from_probes(now);
  pause_ = std::max(pause, std::min(retry_after, kMaxHonouredRetryAfter));
  open_until_ = now + pause_;
}

void Breaker::prolong(Timestamp now, Duration retry_after) noexcept {
  retry_after = std::min(retry_after, kMaxHonouredRetryAfter);
  if (retry_after <= Duration{0} || (state(now) == State::open && now + retry_after <= open_until_)) return;
  if (!is_down()) down_since_ = now;
  signal(DestinationSignal::unavailable);
  pause_ = std::max(pause_, retry_after);
  open_until_ = now + retry_after;
}

void Breaker::end_pause(Timestamp now) noexcept {
  open_until_ = std::min(open_until_, now);
  next_round_ = trickled_until_ = {};
}

// The run of failures

void Breaker::failed(const Failure& failure, Timestamp now) noexcept {
  forget_delivery_after(now);
  if (failure.weight == FailureWeight::none) return;
  const bool begins = !run_;
  FailureRun& run = run_ ? *run_ : run_.emplace(FailureRun{now, now, false, 0, now});
  if (is_ahead(run.since, now)) run.since = now;
  if (is_ahead(run.joined, now)) run.joined = now;
  // The first failure of a further event restarts the run's pauses and its count of hours, unless it is already
  // failing.
  const bool joins = !failure.is_retry && !run.is_failing;
  if (joins) run = {run.since, now, false, 0, now};
  if (!run.is_failing && std::chrono::abs(now - run.hour_began) >= std::chrono::hours{1}) {
    ++run.hours;
    run.hour_began = now;
  }
  if (failure.weight == FailureWeight::full) {
    // `suspects_` has room for two ids, so the third different event finds no place and makes the run failing.
    const auto has_room = [&](const auto& id) { return !id || id == failure.event_id; };
    if (auto* const place = std::find_if(suspects_.begin(), suspects_.end(), has_room); place != suspects_.end())
      *place = failure.event_id;
    else
      run.is_failing = true;
  }
  if (!failure.is_rejected) ++failures_;
  has_failed_retry_ = has_failed_retry_ || (failure.is_retry && !failure.is_rejected);
  failed_at_ = now;
  follow_run();
  // An event's first retry is not put off by the pause that earlier failures have earned.
  if (begins || joins)
    next_round_ = {};
  else if (failure.is_retry && next_round_ != Timestamp{})
    rest_from_probes(now);
}

// A destination that answers again returns to the condition that its run of failures implies.
void Breaker::follow_run() noexcept {
  if (run_) signal(DestinationSignal::failed);
  if (run_ && run_->is_failing) signal(DestinationSignal::third_failed);
}

void Breaker::adopt(const FailureRun& run) noexcept {
  if (run.is_failing && !(run_ && run_->is_failing)) failures_ = kFailuresBeforeThrottling;
  (run_ ? *run_ : run_.emplace(run)).merge(run);
  has_failed_retry_ = true;
  follow_run();
}

void Breaker::delivered(Timestamp now, Probing probing) noexcept {
  if (is_trickling(probing)) ramp_ = 2;
  delivered_at_ = now;
  end_run(DestinationSignal::delivered);
}

// After the clock was set back, the last delivery would seem to follow each new failure.
void Breaker::forget_delivery_after(Timestamp now) noexcept {
  if (delivered_at_ && is_ahead(*delivered_at_, now)) delivered_at_.reset();
}

void Breaker::emptied() noexcept { end_run(DestinationSignal::emptied); }

void Breaker::end_run(DestinationSignal cause) noexcept {
  signal(cause);
  run_.reset();
  suspects_ = {};
  failures_ = 0;
  has_failed_retry_ = false;
}

bool Breaker::lacks_probe(Timestamp now) const noexcept {
  return run_ && !is_down() && now > std::max(next_round_, failed_at_) + kBreakerProbeOverdueAfter;
}

// Probes and the trickle

Duration Breaker::proportional_pause(Timestamp now) const noexcept {
  const Timestamp since = is_down() ? down_since_ : run_.value_or(FailureRun{now, now}).joined;
  return std::min(std::max((now - since) / kFailingTimeToPauseRatio, options_.first_pause), options_.max_pause);
}

// Puts off the next round of retries by one pause.
void Breaker::rest_from_probes(Timestamp now) noexcept { next_round_ = now + proportional_pause(now); }

bool Breaker::holds_retries(Probing probing) const noexcept {
  return (condition_ == DestinationCondition::suspect && probing.while_suspect) ||
         (condition_ == DestinationCondition::failing && probing.while_failing) ||
         (is_in_doubt() && probing.in_proportion);
}

bool Breaker::is_trickling(Probing probing) const noexcept {
  return probing.trickles && condition_ == DestinationCondition::failing && failures_ >= kFailuresBeforeThrottling;
}

// Counts an event that is about to be sent. The trickle is a token bucket in the form of a time: each event moves
// `trickled_until_` on by one interval, and the time between that and now is the credit. A retry uses up one probe of
// the current round, or begins a new round if one is due.
void Breaker::sending(bool is_retry, Timestamp now, Probing probing) noexcept {
  if (is_trickling(probing))
    trickled_until_ = std::clamp(trickled_until_, now - kMaxThrottleCredit, now) + kThrottledSendInterval;
  if (!is_retry || !holds_retries(probing)) return;
  if (!next_round(now, probing)) {
    round_began_ = now;
    probes_left_ = kProbeEventsPerRound;
    rest_from_probes(now);
  }
  if (probes_left_ > 0) --probes_left_;
}

void Breaker::not_sent() noexcept { trickled_until_ -= kThrottledSendInterval; }

std::size_t Breaker::most_events(Timestamp now, Probing probing) const noexcept {
  if (!is_trickling(probing)) return allowance(now);
  const Duration unused = is_ahead(trickled_until_, now) ? kThrottledSendInterval : now - trickled_until_;
  return std::min(
      ramp_, static_cast<std::size_t>(std::clamp(unused, Duration{0}, kMaxThrottleCredit) / kThrottledSendInterval));
}

std::size_t Breaker::most_retries(Timestamp now, Probing probing) const noexcept {
  if (!holds_retries(probing)) return kAll;
  if (!next_round(now, probing)) return kProbeEventsPerRound;
  return now - round_began_ < kMaxProbeRoundDuration ? probes_left_ : 0;
}

std::optional<Timestamp> Breaker::next_event(Timestamp now, Probing probing) const noexcept {
  if (most_events(now, probing) > 0) return std::nullopt;
  return is_down() ? open_until_ : trickled_until_ + kThrottledSendInterval;
}

// A clock that stepped back must not put the round off for longer than one pause.
std::optional<Timestamp> Breaker::next_round(Timestamp now, Probing probing) const noexcept {
  if (!holds_retries(probing) || now >= next_round_ || is_ahead(next_round_ - options_.max_pause, now))
    return std::nullopt;
  return next_round_;
}

}  // namespace waybill
