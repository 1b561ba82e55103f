// Implements one endpoint's flow control: when to pause and probe it, when to cut its limits, and what a failure costs
// the event. flow_limits.cpp works out the limits themselves. A "refusal" is an answer such as 429 that costs no
// attempt, and a "run" is the failures since the last delivery. The top of flow_control.hpp has the rules, and follows
// a 429 to its end.
//
// `tried` describes the start of the delivery whose outcome has come. Moments have rising sequence numbers, so
// `tried.started_at.sequence_number > pause_start_seq_` means that the request was sent after the pause began. An
// outcome is `in_doubt` if it may concern only its event, and `never_counts` marks a refusal.

#include "flow/flow_control.hpp"

#include <algorithm>
#include <cmath>

#include "flow/failure.hpp"

namespace waybill {
namespace {

using namespace flow_constants;
using Kind = Outcome::Kind;

/// Returns whether a repeated failure costs this event an attempt only if another event was delivered in between. That
/// is so if the event's limit of attempts is the retry policy's, and not one that its producer has chosen.
bool needs_success_between_failures(const Event& event, const FlowSettings& settings) {
  return settings.retry_policy != nullptr && event.max_retry_count > kPoisonEventAttempts &&
         event.max_retry_count == settings.retry_policy->attempt_limit();
}

bool is_poison_event(const Event& event, const FlowSettings& settings) {
  return needs_success_between_failures(event, settings) && event.retry_count >= kPoisonEventAttempts;
}

/// Returns whether this one outcome pauses the endpoint, because it can't concern only the event.
bool pauses_at_once(const Outcome& outcome) { return outcome.kind == Kind::unavailable && !outcome.in_doubt; }

Duration retry_after_of(const Outcome& outcome) {
  return std::min(outcome.retry_after.value_or(0s), kMaxHonoredRetryAfter);
}

/// Returns the part before the first colon, such as "HTTP 502". The rest often has a time or a request's id.
std::string error_class_of(const std::string& reason) { return reason.substr(0, reason.find(':')); }

}  // namespace

std::size_t FlowControl::claim_limit(Timestamp now) const noexcept {
  if (now < pause_end_ || now < probe_deadline_) return 0;
  return is_probing() ? 1 : ramp_claim_size_;
}

bool FlowControl::is_limiting_retries(const FlowSettings& settings) const noexcept {
  return (settings.limits_retries_after_streak &&
          (failure_streak_ >= kLongFailureStreak || (is_failure_run_stored_ && is_failing()))) ||
         (down_since_ && !is_unreachable());
}

std::size_t FlowControl::retry_limit(Timestamp now, const FlowSettings& settings) const noexcept {
  if (!is_limiting_retries(settings)) return kUnlimited;
  return now < next_retry_round_time() ? 0 : kRetriesAfterEachPause;
}

std::optional<Timestamp> FlowControl::next_retries_at(Timestamp now, const FlowSettings& settings) const noexcept {
  return retry_limit(now, settings) == 0 ? std::optional(next_retry_round_time()) : std::nullopt;
}

Timestamp FlowControl::take_retry_after(const Event& event) {
  const auto found = refused_events_.find(event.id);
  return found == refused_events_.end() ? Timestamp{} : std::exchange(found->second.not_before, {});
}

std::size_t FlowControl::take_retry_allowance(std::size_t slots, std::size_t held) noexcept {
  const std::size_t quarter = std::max<std::size_t>(1, std::min(slots, concurrency_limit()) / 4);
  return quarter - std::min(quarter, held) + std::exchange(earned_retry_credits_, 0);
}

// Only this relay's own failures count. A run adopted from the store may be that of another relay, which alone fails.
bool FlowControl::yields_to_other_relays(Timestamp now, const FlowSettings& settings) const noexcept {
  return (down_since_ && claim_limit(now) == 0) ||
         ((down_since_ || failure_streak_ >= kLongFailureStreak) && next_retries_at(now, settings));
}

void FlowControl::note_delivery_start(const Event& event, bool is_alone, Timestamp now,
                                      const FlowSettings& settings) noexcept {
  probe_due_since_.reset();
  if (is_alone) min_latency_since_idle_ = Duration::max();
  if (is_alone) awaiting_answer_since_ = now;
  // A receiver that is down may have crashed under a burst, so the next burst begins with one request.
  if (is_alone && down_since_) {
    slow_start_limit_ = 1;
    last_latency_ = 0s;
  }
  if (!down_since_ && !settings.starts_slowly()) slow_start_limit_ = kNoLimit;
  if (is_probing())
    probe_deadline_ = now + (is_unreachable() ? kMaxProbeDuration : settings.breaker_options.first_pause);
  if (is_retry(event) && is_limiting_retries(settings)) next_retry_round_ = now + next_pause_length(now, settings);
  if (rate_limit_ != kNoLimit)
    next_send_at_ = std::max(next_send_at_, now - kPacingSlack) + std::chrono::ceil<Duration>(Seconds{1 / rate_limit_});
}

void FlowControl::note_not_sent(const DeliveryStart& tried) noexcept {
  if (tried.started_at.sequence_number > pause_start_seq_) probe_deadline_ = {};
}

void FlowControl::record_outcome(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                 SequencedTime now, const FlowSettings& settings) {
  note_not_sent(tried);
  sender_slots_ = tried.sender_slots;
  if (outcome.kind == Kind::unavailable) {
    begin_possible_outage(tried, now);
    if (down_since_) ++slow_start_limit_;
  } else {
    min_latency_ = std::min(min_latency_, now.time - tried.started_at.time);
    end_possible_outage(
        is_retry(event) || is_probing() || (ambiguous_failures_ >= kLongFailureStreak && timeout_streak_ == 0), tried,
        now);
    note_answer(tried, now);
  }
  if (outcome.kind == Kind::delivered)
    note_delivery(event, tried, now, settings);
  else
    note_failure(event, outcome, tried, now, settings);
}

void FlowControl::note_answer(const DeliveryStart& tried, SequencedTime now) noexcept {
  // An answer to an earlier request does not take back what the endpoint has said since.
  if (tried.started_at.sequence_number < pause_start_seq_) return;
  if (is_probing() || (ramp_claim_size_ != kUnlimited && tried.started_at.sequence_number > last_ramp_seq_)) {
    ramp_claim_size_ = is_probing() ? 2 : 2 * ramp_claim_size_ < kRampEndClaimSize ? 2 * ramp_claim_size_ : kUnlimited;
    last_ramp_seq_ = now.sequence_number;
  }
  end_pause();
}

void FlowControl::end_pause() noexcept {
  down_since_.reset();
  probe_due_since_.reset();
  probe_reason_ = ProbeReason::none;
  pause_end_ = probe_deadline_ = retry_after_end_ = {};
  pause_start_seq_ = ambiguous_failures_ = refusal_pause_threshold_ = 0;
}

void FlowControl::note_delivery(const Event& event, const DeliveryStart& tried, SequencedTime now,
                                const FlowSettings& settings) {
  raise_rate(tried);
  adapt_concurrency(tried, now.time, settings);
  decaying_deliveries_ = recent_deliveries(now.time) + 1;
  last_delivery_ = now;
  min_latency_since_idle_ = std::min(min_latency_since_idle_, now.time - tried.started_at.time);
  latest_success_start_ = std::max(latest_success_start_, tried.started_at.time);
  if (is_retry(event)) earned_retry_credits_ += 2;
  if (!refused_events_.empty() && refused_events_.erase(event.id) != 0)
    last_refused_event_success_seq_ = now.sequence_number;
  // The microsecond ends a stored run even if the clock, as in a test, has not moved since the run began.
  end_failure_run(is_failure_run_stored_ ? now.time + 1us : failure_run_cutoff_);
}

void FlowControl::note_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                               SequencedTime now, const FlowSettings& settings) {
  const Duration took = now.time - tried.started_at.time;
  const bool is_event_specific =
      is_ambiguous_failure(outcome) && track_refusal(event, outcome, tried.supports_pacing ? now : tried.started_at);
  const bool has_timed_out = settings.is_near_timeout(took);
  if (is_failed_attempt(outcome) && !has_timed_out) {
    raise_rate(tried);
    adapt_concurrency(tried, now.time, settings);
  }
  if (outcome.overloaded && retry_after_of(outcome) <= kMaxRetryAfterForRateCut)
    note_overload(is_event_specific ? repeated_refusals_of(event) : 0, tried, now);
  // Once the receiver's queue outlasts the timeout, no delivery reveals it. So cuts go on until something is delivered.
  const bool is_still_behind =
      concurrency_limit_ != kNoLimit && last_delivery_.sequence_number < tried.started_at.sequence_number;
  if (has_timed_out && (is_still_behind || has_queued_at_receiver(tried, took, settings)))
    cut_concurrency(kLimitCutFactor * static_cast<double>(tried.in_flight_count), "queueing");
  if (pauses_at_once(outcome) && !is_event_specific) {
    begin_pause(outcome.never_counts ? ProbeReason::after_refusal : ProbeReason::after_unreachable, outcome, tried, now,
                settings);
    if (!outcome.never_counts) return;
  }
  const bool has_error_changed = track_lasting_error(event, outcome);
  if (has_error_changed) next_retry_round_ = now.time;
  const FailureWeight weight = failure_weight_of(event, outcome, settings);
  // The failure says nothing about the endpoint if another event was delivered meanwhile, or this one is known as bad.
  if (last_delivery_.sequence_number > tried.started_at.sequence_number || weight == FailureWeight::none) return;

  if (failure_streak_++ == 0) streak_started_at_ = now.time;
  timeout_streak_ += has_timed_out ? 1 : 0;
  last_failure_at_ = now.time;
  if (outcome.kind == Kind::unavailable && !pauses_at_once(outcome) && !is_event_specific &&
      weight == FailureWeight::full)
    count_ambiguous_failure(event, outcome, tried, now, settings);
  if (is_failed_attempt(outcome) || (costs_attempt_unless_down(outcome) && !down_since_))
    extend_failure_run(event, outcome, weight, now.time);
  if (!has_error_changed) next_retry_round_ = now.time + next_pause_length(now.time, settings);
}

// During an outage, good and bad events fail alike, and any number of bad ones may then stand first among the retries.
// With a pause after every few, the good ones would wait for hours. But the first bad probe shows the end of the outage
// too, by getting another error than before.
//
// An error counts as lasting only once a retry has repeated it, and ceases to when it takes the place of another.
// Otherwise a receiver whose errors all differ, or alternate, would get retries without any pause.
bool FlowControl::track_lasting_error(const Event& event, const Outcome& outcome) {
  if (!event.fail_reason) return false;
  const std::string before = error_class_of(*event.fail_reason);
  const std::string error = error_class_of(outcome.reason);
  if (lasting_errors_.size() > kMaxLastingErrors) lasting_errors_.clear();
  if (before == error) lasting_errors_.insert(error);
  if (before == error || outcome.overloaded || !lasting_errors_.contains(before)) return false;
  lasting_errors_.erase(error);
  return true;
}

bool FlowControl::track_refusal(const Event& event, const Outcome& outcome, SequencedTime now) {
  if (refused_events_.size() == kMaxRememberedRefusals)
    refused_events_.clear();  // Those that were cancelled would stay for ever.
  const auto [found, is_first] = refused_events_.try_emplace(event.id, RefusedEvent{now.sequence_number});
  RefusedEvent& refused = found->second;
  const std::uint64_t before = std::exchange(refused.last_failure_seq, now.sequence_number);
  refused.not_before = {};
  // No outage in between.
  const bool is_alone = std::exchange(refused.outage_count_at_failure, outage_count_) == outage_count_;
  // If another refused event has been delivered since, the overload hits events by chance, and not this one alone.
  if (is_first || (outcome.overloaded && last_refused_event_success_seq_ > before)) return false;
  // If nothing else was sent, an event that was already refused alone is still taken to be. That applies only to
  // refusals that cost no attempt, since any other failure would then be counted against the event.
  const bool is_event_specific =
      last_delivery_.sequence_number > before || (outcome.never_counts && refused.repeated_refusals > 0 && is_alone);
  refused.repeated_refusals += is_event_specific ? 1 : 0;
  return is_event_specific;
}

void FlowControl::count_ambiguous_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                          SequencedTime now, const FlowSettings& settings) {
  if (++ambiguous_failures_ < kLongFailureStreak && last_delivery_.sequence_number != 0 &&
      now.time - last_delivery_.time < kMinOutageDuration)
    return;
  // The endpoint can be reached again, so new events need not wait for each other, even if the first ones hang.
  if (is_unreachable() && tried.started_at.sequence_number > pause_start_seq_) probe_reason_ = ProbeReason::none;
  // While the endpoint is down, only a failed probe counts as a further outage.
  if (!down_since_ || tried.started_at.time >= next_retry_round_ || tried.in_flight_count == 1) mark_down(now.time);
  if (outcome.retry_after)
    retry_after_end_ =
        std::max(retry_after_end_, refused_events_[event.id].not_before = now.time + retry_after_of(outcome));
  // Only a long streak of refusals pauses new events too. Each pause lets a larger round through before the next.
  if (!outcome.never_counts || ambiguous_failures_ < std::max(kLongFailureStreak, refusal_pause_threshold_)) return;
  refusal_pause_threshold_ =
      std::min(kProbeBatchGrowth * ambiguous_failures_, ambiguous_failures_ + kMaxProbeBatchSize);
  pause_end_ = std::max(now.time + next_pause_length(now.time, settings), retry_after_end_);
  pause_start_seq_ = now.sequence_number;
}

void FlowControl::mark_down(Timestamp now) noexcept {
  ++outage_count_;
  probe_due_since_.reset();
  if (!down_since_) down_since_ = now;
}

void FlowControl::begin_pause(ProbeReason probes, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                              const FlowSettings& settings) {
  // A request that was under way when the pause began starts no new pause. Only its Retry-After can extend this one.
  if (tried.started_at.sequence_number > pause_start_seq_) {
    mark_down(now.time);
    probe_reason_ = probes;
    // The probe may have been refused for itself, so new events wait only briefly. Retries wait for their round.
    pause_end_ = now.time + (probes == ProbeReason::after_refusal ? settings.breaker_options.first_pause
                                                                  : next_pause_length(now.time, settings));
    pause_start_seq_ = now.sequence_number;
  }
  pause_end_ = std::max(pause_end_, now.time + retry_after_of(outcome));
}

Duration FlowControl::next_pause_length(Timestamp now, const FlowSettings& settings) const noexcept {
  const Duration trouble =
      has_last_attempt_failed() || failure_run_ ? now - down_since_.value_or(streak_started_at_) : 0s;
  return std::min(std::max(trouble / kOutageToPauseRatio, settings.breaker_options.first_pause),
                  settings.breaker_options.max_pause);
}

void FlowControl::note_claim(Timestamp now, const FlowSettings& settings) noexcept {
  if (!down_since_ || now < std::max(next_try_time(settings), probe_deadline_)) return;
  if (now - probe_due_since_.emplace(probe_due_since_.value_or(now)) >= kDownStateTimeout) end_pause();
}

std::optional<Timestamp> FlowControl::down_expires_at() const noexcept {
  return probe_due_since_ ? std::optional(*probe_due_since_ + kDownStateTimeout) : std::nullopt;
}

void FlowControl::try_now(Timestamp now) noexcept {
  pause_end_ = std::min(pause_end_, now);
  next_retry_round_ = probe_deadline_ = retry_after_end_ = {};
  for (auto& [id, refused] : refused_events_) refused.not_before = {};
}

// The claim has overwritten the time of the last attempt, so that time is worked out from the due time and the delay.
bool FlowControl::has_success_since_last_failure(const Event& event, const Outcome& outcome,
                                                 const FlowSettings& settings) const {
  if (!is_retry(event)) return false;
  const Duration delay = std::max(settings.retry_policy->delay(event.retry_count, 1), outcome.retry_after.value_or(0s));
  return last_delivery_time() >= event.next_retry_time.value_or(Timestamp{}) + settings.clock_offset - delay;
}

// Events that have failed while others were delivered weigh less, so that three bad events in a quiet hour don't look
// like an outage. An event that is proven bad has no weight, or it would be sent as a probe all night.
FailureWeight FlowControl::failure_weight_of(const Event& event, const Outcome& outcome,
                                             const FlowSettings& settings) const {
  if (!needs_success_between_failures(event, settings)) return FailureWeight::full;
  if (is_poison_event(event, settings)) return FailureWeight::none;
  return event.retry_count > 1 || has_success_since_last_failure(event, outcome, settings) ? FailureWeight::light
                                                                                           : FailureWeight::full;
}

// A 502 or a timeout can mean that the receiver is down, or that this one event upsets it. If the endpoint is not down
// by now, it may cost an attempt. A probe of a destination that was down at the claim is spared, unless the event has
// failed before while others were delivered.
FailureCost FlowControl::cost_of(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                                 const FlowSettings& settings) const {
  const unsigned repeats = repeated_refusals_of(event);
  FailureCost cost{.counts_as = outcome.kind, .repeated_refusals = outcome.never_counts ? repeats : 0};
  if (costs_attempt_unless_down(outcome) && !down_since_ && (!at_claim.was_down || repeats > 0))
    cost.counts_as = Kind::retry;
  if (cost.counts_as == Kind::retry) cost.attempts = attempts_to_charge(event, outcome, at_claim.was_failing, settings);
  if (cost.attempts == 0 && (cost.counts_as == Kind::retry || is_ambiguous_failure(outcome)))
    cost.delay = uncharged_retry_delay(event, outcome, cost, settings);
  return cost;
}

std::int32_t FlowControl::attempts_to_charge(const Event& event, const Outcome& outcome, bool was_failing,
                                             const FlowSettings& settings) const {
  if (!needs_success_between_failures(event, settings) || is_poison_event(event, settings)) return was_failing ? 0 : 1;
  if (has_success_since_last_failure(event, outcome, settings)) return 1;
  if (was_failing) return 0;
  if (event.retry_count == 0) return 1;
  // No other event may ever be delivered, as when this is the first event of the only aggregate. So that it does not
  // block its aggregate for ever, it loses all its attempts once it has failed for the whole time of the policy.
  const bool has_outlasted_policy =
      failure_run_ && !is_failing() && std::chrono::hours{failure_run_->hours} > settings.retry_policy->total_delay();
  return has_outlasted_policy ? event.max_retry_count - event.retry_count : 0;
}

unsigned FlowControl::repeated_refusals_of(const Event& event) const {
  const auto found = refused_events_.find(event.id);
  return found == refused_events_.end() ? 0 : found->second.repeated_refusals;
}

Duration FlowControl::uncharged_retry_delay(const Event& event, const Outcome& outcome, const FailureCost& cost,
                                            const FlowSettings& settings) const {
  if (const unsigned repeats = cost.repeated_refusals) {
    const Seconds wait = std::min<Seconds>(Seconds{std::pow(kRefusedWaitGrowthFactor, repeats)}, kMaxRefusedEventDelay);
    return std::max(retry_after_of(outcome), std::chrono::round<Duration>(wait));
  }
  // The Retry-After of an endpoint that is down is kept here and not in the store, so `waybill try` can overrule it.
  const auto found = refused_events_.find(event.id);
  const bool is_kept_here =
      pauses_at_once(outcome) || (found != refused_events_.end() && found->second.not_before != Timestamp{});
  const Duration retry_after = is_kept_here ? 0s : retry_after_of(outcome);
  if (!needs_success_between_failures(event, settings))
    return std::max(retry_after, std::min(settings.retry_policy->delay(1, 0), kMaxUnchargedRetryDelay));
  const Duration delay = settings.retry_policy->delay(std::min(event.retry_count, kPoisonEventAttempts - 1), 0);
  const bool is_needed_as_probe = cost.counts_as == Kind::unavailable || is_failing();
  return std::max(retry_after, is_needed_as_probe ? std::min(delay, kMaxUnchargedRetryDelay) : delay);
}

void FlowControl::extend_failure_run(const Event& event, const Outcome& outcome, FailureWeight weight,
                                     Timestamp now) noexcept {
  FailureRun& run = failure_run_ ? *failure_run_ : failure_run_.emplace(FailureRun{now, now, false, 0, now});
  if (!run.is_failing && !is_retry(event)) {
    run = {run.since, now, false, 0, now};
    streak_started_at_ = now;  // An event's retries do not wait for the pauses that earlier failures have earned.
  }
  if (!run.is_failing && std::chrono::abs(now - run.hour_began) >= 1h) {
    ++run.hours;
    run.hour_began = now;
  }
  has_failed_retry_ = has_failed_retry_ || (is_retry(event) && outcome.kind != Kind::rejected);
  if (weight != FailureWeight::full) return;
  // The array has room for two ids, so the third different event finds no place and makes the run failing.
  const auto has_room = [&](const auto& id) { return !id || id == event.id; };
  if (auto* const place = std::find_if(first_failed_event_ids_.begin(), first_failed_event_ids_.end(), has_room);
      place != first_failed_event_ids_.end())
    *place = event.id;
  else
    run.is_failing = true;
}

bool FlowControl::is_failure_run_over(const FailureRun& run) const noexcept {
  return std::max(last_delivery_.time, failure_run_cutoff_) > run.since;
}

bool FlowControl::is_probe_overdue(Timestamp now) const noexcept {
  return failure_run_ &&
         now > std::max({next_retry_round_time(), last_failure_at_, pause_end_, probe_deadline_}) + kProbeOverdueAfter;
}

void FlowControl::merge_stored_failure_run(const FailureRun& noted) noexcept {
  (failure_run_ ? *failure_run_ : failure_run_.emplace(noted)).merge(noted);
  streak_started_at_ = failure_run_->joined;
  has_failed_retry_ = is_failure_run_stored_ = true;
}

void FlowControl::end_failure_run(std::optional<Timestamp> emptied_at) noexcept {
  failure_run_cutoff_ = emptied_at.value_or(failure_run_cutoff_);
  failure_run_.reset();
  first_failed_event_ids_ = {};
  has_failed_retry_ = is_failure_run_stored_ = false;
  next_retry_round_ = {};
  if (emptied_at) failure_streak_ = timeout_streak_ = 0;
}

DestinationCondition FlowControl::condition() const noexcept {
  if (down_since_) return DestinationCondition::down;
  if (!failure_run_) return DestinationCondition::up;
  return is_failing() ? DestinationCondition::failing : DestinationCondition::suspect;
}

Timestamp FlowControl::next_try_time(const FlowSettings& settings) const noexcept {
  return std::max({pause_end_, retry_after_end_, is_limiting_retries(settings) ? next_retry_round_ : Timestamp{}});
}

std::optional<Timestamp> FlowControl::last_delivery_time() const noexcept {
  return last_delivery_.sequence_number != 0 ? std::optional(last_delivery_.time) : std::nullopt;
}

bool FlowControl::is_healthy_and_unlimited() const noexcept {
  return !has_last_attempt_failed() && !failure_run_ && ramp_claim_size_ == kUnlimited && rate_limit_ == kNoLimit &&
         concurrency_limit_ == kNoLimit;
}

}  // namespace waybill
