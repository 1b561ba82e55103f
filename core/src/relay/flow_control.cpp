// Implements one endpoint's flow control: when to pause and probe it, how far to cut its rate and concurrency, and what
// a failure costs the event. A "refusal" is an answer such as 429 that costs no attempt, and a "run" is the failures
// since the last delivery. The top of flow_control.hpp has the rules, explains "preset", and follows a 429 to its end.
//
// `tried` describes the start of the delivery whose outcome has come. Moments have rising sequence numbers, so
// `tried.begun.number > pause_start_seq_` means that the request was sent after the pause began. An outcome is
// `in_doubt` if it may concern only its event, and `never_counts` marks a refusal. Presets set the `probing` flags.

#include "relay/flow_control.hpp"

#include <algorithm>
#include <cmath>

#include "relay/failure.hpp"

namespace waybill {
namespace {

using namespace flow_constants;
using Seconds = std::chrono::duration<double>;
using Kind = Outcome::Kind;

/// Returns whether a repeated failure costs this event an attempt only if another event was delivered in between. That
/// is so if the event's limit of attempts is the retry policy's, and not one that its producer has chosen.
bool needs_success_between_failures(const Event& event, const FlowSettings& settings) {
  return settings.probing.while_suspect && settings.retry != nullptr &&
         event.max_retry_count == settings.retry->attempts();
}

bool is_poison_event(const Event& event, const FlowSettings& settings) {
  return needs_success_between_failures(event, settings) && event.retry_count >= kPoisonEventAttempts;
}

/// Returns whether this one outcome pauses the endpoint: it can't be reached, or it refuses and there is no preset.
bool pauses_at_once(const Outcome& outcome, const FlowSettings& settings) {
  return outcome.kind == Kind::unavailable &&
         (!outcome.in_doubt || (outcome.never_counts && !settings.probing.in_proportion));
}

Duration retry_after_of(const Outcome& outcome) {
  return std::min(outcome.retry_after.value_or(0s), kMaxHonoredRetryAfter);
}

}  // namespace

std::size_t FlowControl::claim_limit(Timestamp now) const noexcept {
  if (now < pause_end_ || now < probe_deadline_) return 0;
  return is_probing() ? 1 : ramp_claim_size_;
}

bool FlowControl::holds_retries(const FlowSettings& settings) const noexcept {
  return (settings.probing.while_failing &&
          (failure_streak_ >= kLongFailureStreak || (is_failure_run_stored_ && is_failing()))) ||
         (settings.probing.in_proportion && down_since_ && !is_unreachable());
}

std::size_t FlowControl::retry_limit(Timestamp now, const FlowSettings& settings) const noexcept {
  if (!holds_retries(settings)) return kUnlimited;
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
  const std::size_t quarter = std::max<std::size_t>(1, std::min(slots, concurrency()) / 4);
  return quarter - std::min(quarter, held) + std::exchange(earned_retry_credits_, 0);
}

// A receiver that is far behind answers nothing in time, so no delivery can reveal its queue. Beyond the tolerated
// timeouts for each slot, the concurrency therefore also falls in inverse proportion to their streak.
std::size_t FlowControl::concurrency() const noexcept {
  std::size_t most = concurrency_ == kNoLimit ? kUnlimited : static_cast<std::size_t>(concurrency_);
  if (timeout_streak_ / kToleratedTimeoutsPerSlot > sender_slots_)
    most = std::min(most, kToleratedTimeoutsPerSlot * sender_slots_ * sender_slots_ / timeout_streak_);
  return std::max<std::size_t>(most, 1);
}

// A receiver that is down may have crashed under a burst, so a slow start keeps the next burst from crashing it again.
bool FlowControl::has_room(std::size_t under_way, Timestamp now) const noexcept {
  return under_way < concurrency() && (under_way < slow_start_limit_ || now >= slow_start_until_);
}

std::size_t FlowControl::starts_allowed_within(Duration time) const noexcept {
  return rate_ == kNoLimit ? kUnlimited : 1 + static_cast<std::size_t>(rate_ * Seconds{time}.count());
}

// Only this relay's own failures count. A run adopted from the store may be that of another relay, which alone fails.
bool FlowControl::yields_to_other_relays(Timestamp now, const FlowSettings& settings) const noexcept {
  return (down_since_ && claim_limit(now) == 0) ||
         ((down_since_ || failure_streak_ >= kLongFailureStreak) && next_retries_at(now, settings));
}

void FlowControl::begin(const Event& event, bool is_alone, Timestamp now, const FlowSettings& settings) noexcept {
  probe_due_since_.reset();
  if (is_alone) min_latency_since_idle_ = Duration::max();
  if (is_alone && down_since_) slow_start_limit_ = 1;
  if (is_alone) slow_start_until_ = now + kMinOutageDuration;
  if (is_probing()) probe_deadline_ = now + (is_unreachable() ? kMaxProbeDuration : settings.pauses.first_pause);
  if (is_retry(event) && holds_retries(settings)) next_retry_round_ = now + pause(now, settings);
  if (rate_ != kNoLimit)
    next_send_at_ = std::max(next_send_at_, now - kPacingSlack) + std::chrono::ceil<Duration>(Seconds{1 / rate_});
}

void FlowControl::cancel(const DeliveryStart& tried) noexcept {
  if (tried.begun.number > pause_start_seq_) probe_deadline_ = {};
}

void FlowControl::record(const Event& event, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                         const FlowSettings& settings, std::optional<FailureWeight> weight) {
  cancel(tried);
  if (outcome.kind == Kind::not_attempted) return;
  sender_slots_ = tried.slots;
  slow_start_limit_ = slow_start_limit_ < sender_slots_ ? slow_start_limit_ + 1 : kUnlimited;
  if (outcome.kind == Kind::unavailable) {
    begin_possible_outage(tried, now);
  } else {
    min_latency_ = std::min(min_latency_, now.time - tried.begun.time);
    end_possible_outage(
        is_retry(event) || is_probing() || (ambiguous_failures_ >= kLongFailureStreak && timeout_streak_ == 0), tried,
        now);
    note_answer(tried, now);
  }
  if (outcome.kind == Kind::delivered)
    note_delivery(event, tried, now, settings);
  else
    note_failure(event, outcome, tried, now, settings, weight);
}

void FlowControl::note_answer(const DeliveryStart& tried, SequencedTime now) noexcept {
  // An answer to an earlier request does not take back what the endpoint has said since.
  if (tried.begun.number < pause_start_seq_ && probe_reason_ != ProbeReason::after_ambiguous_failure) return;
  if (is_probing() || (ramp_claim_size_ != kUnlimited && tried.begun.number > last_ramp_seq_)) {
    ramp_claim_size_ = is_probing() ? 2 : 2 * ramp_claim_size_ < kRampEndClaimSize ? 2 * ramp_claim_size_ : kUnlimited;
    last_ramp_seq_ = now.number;
  }
  end_pause();
}

void FlowControl::end_pause() noexcept {
  down_since_.reset();
  probe_due_since_.reset();
  probe_reason_ = ProbeReason::none;
  pause_length_ = 0s;
  pause_end_ = probe_deadline_ = retry_after_end_ = {};
  pause_start_seq_ = ambiguous_failures_ = refusals_to_pause_ = 0;
}

void FlowControl::note_delivery(const Event& event, const DeliveryStart& tried, SequencedTime now,
                                const FlowSettings& settings) {
  const Duration took = now.time - tried.begun.time;
  decaying_deliveries_ = recent_deliveries(now.time) + 1;
  last_delivery_ = now;
  min_latency_since_idle_ = std::min(min_latency_since_idle_, took);
  // The concurrency is cut only if the request has queued, and took more than twice as long as the quickest one.
  if (!has_queued_at_receiver(tried, settings) || took <= 2 * min_latency_since_idle_)
    raise_limits(tried, now.time);
  else if (tried.begun.number > concurrency_cut_seq_)
    cut_concurrency(tried.load, "queueing", now);
  latest_success_start_ = std::max(latest_success_start_, tried.begun.time);
  if (is_retry(event)) earned_retry_credits_ += 2;
  if (!refused_events_.empty() && refused_events_.erase(event.id) != 0) refused_delivered_seq_ = now.number;
  // The microsecond ends a stored run even if the clock, as in a test, has not moved since the run began.
  end_run(is_failure_run_stored_ ? now.time + 1us : runs_ended_before_);
}

void FlowControl::note_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                               SequencedTime now, const FlowSettings& settings, std::optional<FailureWeight> weight) {
  const bool is_event_specific =
      is_ambiguous_failure(outcome) && track_refusal(event, outcome, tried.is_paced ? now : tried.begun,
                                                     now.time - tried.begun.time >= kMinOutageDuration);
  const bool has_timed_out = settings.timeout > 0s && now.time - tried.begun.time > settings.timeout / 2;
  if (is_failed_attempt(outcome) && !has_timed_out) raise_limits(tried, now.time);
  if (outcome.overloaded && retry_after_of(outcome) <= kMaxRetryAfterForRateCut)
    note_overload(is_event_specific ? repeated_refusals_of(event) : 0, tried, now);
  // Once the receiver's queue outlasts the timeout, no delivery reveals it. So cuts go on until something is delivered.
  const bool is_still_behind = concurrency_ != kNoLimit && last_delivery_.number < tried.begun.number;
  if (has_timed_out && (is_still_behind || has_queued_at_receiver(tried, settings)) &&
      tried.begun.number > concurrency_cut_seq_)
    cut_concurrency(tried.load, "queueing", now);
  if (pauses_at_once(outcome, settings) && !is_event_specific) {
    begin_pause(outcome.never_counts ? ProbeReason::after_refusal : ProbeReason::after_unreachable, outcome, tried, now,
                settings);
    if (!outcome.never_counts) return;
  }
  if (!weight) weight = failure_weight_of(event, outcome, settings);
  // The failure says nothing about the endpoint if another event was delivered meanwhile, or this one is known as bad.
  if (last_delivery_.number > tried.begun.number || weight == FailureWeight::none) return;

  if (failure_streak_++ == 0) streak_started_at_ = now.time;
  timeout_streak_ += has_timed_out ? 1 : 0;
  last_failure_at_ = now.time;
  if (outcome.kind == Kind::unavailable && !pauses_at_once(outcome, settings) && !is_event_specific &&
      weight == FailureWeight::full)
    count_ambiguous_failure(event, outcome, tried, now, settings);
  if (is_failed_attempt(outcome) || (costs_attempt_unless_down(outcome) && !down_since_))
    extend_run(event, outcome, *weight, now.time);
  next_retry_round_ = now.time + pause(now.time, settings);
}

bool FlowControl::track_refusal(const Event& event, const Outcome& outcome, SequencedTime now, bool is_slow) {
  if (refused_events_.size() == kMaxRememberedRefusals)
    refused_events_.clear();  // Those that were cancelled would stay for ever.
  const auto [found, is_first] = refused_events_.try_emplace(event.id, RefusedEvent{now.number});
  RefusedEvent& refused = found->second;
  const std::uint64_t before = std::exchange(refused.at, now.number);
  refused.not_before = {};
  refused.is_deferred = ++refused.failures == refused.defer_at_failures || is_slow;
  if (refused.failures == refused.defer_at_failures) refused.defer_at_failures *= kProbesBeforeDeferral;
  const bool is_alone = std::exchange(refused.outages, outage_count_) == outage_count_;  // No outage in between.
  // If another refused event has been delivered since, the overload hits events by chance, and not this one alone.
  if (is_first || (outcome.overloaded && refused_delivered_seq_ > before)) return false;
  // If nothing else was sent, an event that was already refused alone is still taken to be. That applies only to
  // refusals that cost no attempt, since any other failure would then be counted against the event.
  const bool is_event_specific =
      last_delivery_.number > before || (outcome.never_counts && refused.repeats > 0 && is_alone);
  refused.repeats += is_event_specific ? 1 : 0;
  return is_event_specific;
}

void FlowControl::count_ambiguous_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                          SequencedTime now, const FlowSettings& settings) {
  if (++ambiguous_failures_ < kLongFailureStreak && last_delivery_.number != 0 &&
      now.time - last_delivery_.time < kMinOutageDuration)
    return;
  if (!settings.probing.in_proportion)
    return begin_pause(ProbeReason::after_ambiguous_failure, outcome, tried, now, settings);
  // While the endpoint is down, only a failed probe counts as a further outage.
  if (!down_since_ || tried.begun.time >= next_retry_round_ || tried.load == 1) mark_down(now.time);
  if (outcome.retry_after)
    retry_after_end_ =
        std::max(retry_after_end_, refused_events_[event.id].not_before = now.time + retry_after_of(outcome));
  // Only a long streak of refusals pauses new events too. Each pause lets a larger round through before the next.
  if (!outcome.never_counts || ambiguous_failures_ < std::max(kLongFailureStreak, refusals_to_pause_)) return;
  refusals_to_pause_ = std::min(kProbeBatchGrowth * ambiguous_failures_, ambiguous_failures_ + kMaxProbeBatchSize);
  pause_end_ = std::max(now.time + pause(now.time, settings), retry_after_end_);
  pause_start_seq_ = now.number;
}

void FlowControl::mark_down(Timestamp now) noexcept {
  ++outage_count_;
  probe_due_since_.reset();
  if (!down_since_) down_since_ = now;
}

void FlowControl::begin_pause(ProbeReason probes, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                              const FlowSettings& settings) {
  // A request that was under way when the pause began starts no new pause. Only its Retry-After can extend this one.
  if (tried.begun.number > pause_start_seq_) {
    mark_down(now.time);
    const BreakerOptions& pauses = settings.pauses;
    if (!settings.has_proportional_pauses())
      pause_length_ = std::min(is_probing() ? 2 * pause_length_ : pauses.first_pause, pauses.max_pause);
    else  // The probe may have been refused for itself, so new events wait only briefly. Retries wait for their round.
      pause_length_ = probes == ProbeReason::after_refusal ? pauses.first_pause : pause(now.time, settings);
    probe_reason_ = probes;
    pause_end_ = now.time + pause_length_;
    pause_start_seq_ = now.number;
    pause_length_ = std::max(pause_length_, retry_after_of(outcome));
  }
  pause_end_ = std::max(pause_end_, now.time + retry_after_of(outcome));
}

Duration FlowControl::pause(Timestamp now, const FlowSettings& settings) const noexcept {
  const Duration trouble = has_failed_last() || failure_run_ ? now - down_since_.value_or(streak_started_at_) : 0s;
  return std::min(std::max(trouble / kOutageToPauseRatio, settings.pauses.first_pause), settings.pauses.max_pause);
}

void FlowControl::note_claim(Timestamp now, const FlowSettings& settings) noexcept {
  if (!down_since_ || now < std::max(next_try(settings), probe_deadline_)) return;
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

/// Returns whether the endpoint was still delivering earlier requests half a timeout after this one began, and has
/// delivered no clearly later one. A request that is slow by itself is overtaken, or is alone.
bool FlowControl::has_queued_at_receiver(const DeliveryStart& tried, const FlowSettings& settings) const noexcept {
  return settings.timeout > 0s && tried.load > 1 && latest_success_start_ - tried.begun.time < settings.timeout / 20 &&
         last_delivery_.time - tried.begun.time > settings.timeout / 2;
}

double FlowControl::max_sender_rate(const DeliveryStart& tried) const noexcept {
  return static_cast<double>(tried.slots) / Seconds{std::max<Duration>(min_latency_, 100us)}.count();
}

// A limit for the whole endpoint refuses events by chance, and so rarely the same one three times. An event that is
// refused so often has a limit of its own, such as its customer's. The cut that it caused is then undone.
void FlowControl::note_overload(unsigned repeats, const DeliveryStart& tried, SequencedTime now) noexcept {
  if (!tried.is_paced || last_delivery_.number == 0) return;
  if (repeats > 1) rate_ /= kLimitCutFactor;
  if (repeats == 0 && tried.begun.number > last_rate_cut_seq_ && last_delivery_.number > last_rate_cut_seq_) {
    const double recent = recent_deliveries(now.time);
    // Cut to 70%, or further to twice the last second's deliveries (30 at least), but not below 70% of those.
    const double cut = std::min(kLimitCutFactor * std::min(rate_, max_sender_rate(tried)),
                                std::max(kMinRateAfterSteepCut, 2 * recent));
    rate_ = std::max({cut, std::min(rate_, kLimitCutFactor * recent), kMinRatePerSecond});
    last_rate_cut_seq_ = now.number;
  }
  if (rate_ >= max_sender_rate(tried) || now.time - last_delivery_.time > kRateLimitExpiresAfter + 2 * min_latency_)
    rate_ = kNoLimit;
}

/// Returns about how many there were in the last second.
double FlowControl::recent_deliveries(Timestamp now) const noexcept {
  return now == last_delivery_.time ? decaying_deliveries_
                                    : decaying_deliveries_ * std::exp(-Seconds{now - last_delivery_.time}.count());
}

void FlowControl::cut_concurrency(std::size_t load, const char* reason, SequencedTime now) noexcept {
  concurrency_ = std::max(1.0, kLimitCutFactor * std::min(concurrency_, static_cast<double>(load)));
  concurrency_cut_seq_ = now.number;
  concurrency_reason_ = reason;
}

void FlowControl::raise_limits(const DeliveryStart& tried, Timestamp now) noexcept {
  if (rate_ == kNoLimit && concurrency_ == kNoLimit) return;
  const double most = kMaxLimitGrowthPerRoundTrip / static_cast<double>(tried.load);
  rate_ *= 1 + std::min(most, std::clamp(kRateGainPerAnswer / rate_, kMinRateGrowth, kMaxRateGrowth));
  if (now >= concurrency_frozen_until_)
    concurrency_ += std::max(kMinConcurrencyIncrease, concurrency_ * std::min(most, kConcurrencyGrowthPerAnswer));
  if (rate_ >= max_sender_rate(tried)) rate_ = kNoLimit;
  if (concurrency_ >= static_cast<double>(tried.slots)) concurrency_ = kNoLimit;
}

// An outage may have any cause. One that begins while the load is being raised was caused by it: the receiver has
// crashed, or a batch was too large for the link. Events that hang look the same, but get no answer afterwards.

bool FlowControl::has_just_recovered(Timestamp now) const noexcept {
  return last_outage_.length > 0s && now - last_outage_.ended < kMinOutageDuration + kRecoveryRoundTrips * min_latency_;
}

void FlowControl::begin_possible_outage(const DeliveryStart& tried, SequencedTime now) noexcept {
  if (possible_outage_) return;
  const bool was_raised = ramp_claim_size_ != kUnlimited || has_just_recovered(now.time) || tried.load >= concurrency();
  possible_outage_ =
      PossibleOutage{now, was_raised && tried.slots != kUnlimited ? tried.load : 0, now.time - tried.begun.time};
}

// An answer to a later request ends the possible outage, which counts if it took a second and several failures or a
// probe. If it began while the load was rising, and an answer soon shows that the events were not at fault
// (`shows_outage`), the concurrency is cut below that load and frozen for a while.
void FlowControl::end_possible_outage(bool shows_outage, const DeliveryStart& tried, SequencedTime now) noexcept {
  if (possible_outage_ && tried.begun.number > possible_outage_->begun.number) {
    possible_outage_->length += now.time - possible_outage_->begun.time;
    possible_outage_->ended = now.time;
    if ((failure_streak_ > 1 || is_probing()) && tried.begun.time - possible_outage_->begun.time >= kMinOutageDuration)
      last_outage_ = *possible_outage_;
    possible_outage_.reset();
  }
  if (last_outage_.load < 2 || !shows_outage || !has_just_recovered(now.time)) return;
  cut_concurrency(std::exchange(last_outage_.load, 0), "outage", now);
  concurrency_frozen_until_ =
      now.time + std::min(kFreezeToOutageRatio * last_outage_.length, kLongestConcurrencyFreeze);
}

void FlowControl::report_limits(const std::string& endpoint, std::vector<EndpointLimit>& limits) const {
  if (rate_ != kNoLimit) limits.push_back({endpoint, "overloaded", static_cast<std::size_t>(std::lround(rate_))});
  if (const std::size_t most = concurrency(); most != kUnlimited)
    limits.push_back(
        {endpoint, static_cast<double>(most) <= concurrency_ - 1 ? "timeouts" : concurrency_reason_, most});
}

// The claim has overwritten the time of the last attempt, so that time is worked out from the due time and the delay.
bool FlowControl::has_success_since_last_failure(const Event& event, const Outcome& outcome,
                                                 const FlowSettings& settings) const {
  if (!event.fail_reason || !event.next_retry_time) return false;
  const Duration delay = std::max(settings.retry->delay(event.retry_count, 1), outcome.retry_after.value_or(0s));
  return delivered_at() >= *event.next_retry_time + settings.clock_offset - delay;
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

std::int32_t FlowControl::attempts_for(const Event& event, const Outcome& outcome, bool was_failing,
                                       const FlowSettings& settings) const {
  if (!needs_success_between_failures(event, settings) || is_poison_event(event, settings)) return was_failing ? 0 : 1;
  if (has_success_since_last_failure(event, outcome, settings)) return 1;
  if (was_failing) return 0;
  if (event.retry_count == 0) return 1;
  // No other event may ever be delivered, as when this is the first event of the only aggregate. So that it does not
  // block its aggregate for ever, it loses all its attempts once it has failed for the whole time of the policy.
  const bool has_outlasted_policy =
      failure_run_ && !is_failing() && std::chrono::hours{failure_run_->hours} > settings.retry->total_delay();
  return has_outlasted_policy ? event.max_retry_count - event.retry_count : 0;
}

unsigned FlowControl::repeated_refusals_of(const Event& event) const {
  const auto found = refused_events_.find(event.id);
  return found == refused_events_.end() ? 0 : found->second.repeats;
}

std::optional<Duration> FlowControl::delay_without_attempt(const Event& event, const Outcome& outcome,
                                                           const FlowSettings& settings) const {
  if (const unsigned repeats = outcome.never_counts ? repeated_refusals_of(event) : 0) {
    const Seconds wait = std::min<Seconds>(Seconds{std::pow(kRefusedWaitGrowthFactor, repeats)}, kMaxRefusedEventDelay);
    return std::max(retry_after_of(outcome), std::chrono::round<Duration>(wait));
  }
  // The Retry-After of an endpoint that is down is kept here and not in the store, so `waybill try` can overrule it.
  const auto found = refused_events_.find(event.id);
  const bool is_kept_here =
      pauses_at_once(outcome, settings) || (found != refused_events_.end() && found->second.not_before != Timestamp{});
  const Duration retry_after = is_kept_here ? 0s : retry_after_of(outcome);
  // Without a preset, the event keeps its due time and so is the next probe, unless it is deferred to let another try.
  if (outcome.kind == Kind::unavailable && !settings.probing.in_proportion) {
    if (found == refused_events_.end() || !found->second.is_deferred) return std::nullopt;
    const Duration pause = std::min(std::max(pause_length_, settings.pauses.first_pause), settings.pauses.max_pause);
    return std::max(retry_after, pause + std::min(pause, kDownStateTimeout / 2));
  }
  if (!needs_success_between_failures(event, settings))
    return std::max(retry_after, std::min(settings.retry->delay(1, 0), kMaxUnchargedRetryDelay));
  return std::max(retry_after, settings.retry->delay(std::min(event.retry_count, kPoisonEventAttempts - 1), 0));
}

void FlowControl::extend_run(const Event& event, const Outcome& outcome, FailureWeight weight, Timestamp now) noexcept {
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
  return std::max(last_delivery_.time, runs_ended_before_) > run.since;
}

bool FlowControl::is_probe_overdue(Timestamp now) const noexcept {
  return failure_run_ && !down_since_ && now > std::max(next_retry_round_, last_failure_at_) + kProbeOverdueAfter;
}

void FlowControl::adopt(const FailureRun& noted) noexcept {
  (failure_run_ ? *failure_run_ : failure_run_.emplace(noted)).merge(noted);
  streak_started_at_ = failure_run_->joined;
  has_failed_retry_ = is_failure_run_stored_ = true;
}

void FlowControl::end_run(std::optional<Timestamp> emptied_at) noexcept {
  runs_ended_before_ = emptied_at.value_or(runs_ended_before_);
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

Timestamp FlowControl::next_try(const FlowSettings& settings) const noexcept {
  return std::max({pause_end_, retry_after_end_, holds_retries(settings) ? next_retry_round_ : Timestamp{}});
}

std::optional<Timestamp> FlowControl::delivered_at() const noexcept {
  return last_delivery_.number != 0 ? std::optional(last_delivery_.time) : std::nullopt;
}

bool FlowControl::is_healthy_and_unlimited() const noexcept {
  return !has_failed_last() && !failure_run_ && ramp_claim_size_ == kUnlimited && rate_ == kNoLimit &&
         concurrency_ == kNoLimit;
}

}  // namespace waybill
