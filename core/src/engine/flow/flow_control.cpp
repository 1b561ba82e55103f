// Implements one endpoint's flow control: when to pause and probe it, when to cut its limits, and what a failure costs
// the event. flow_limits.cpp works out the limits themselves. A "refusal" is an answer such as 429 that costs no
// attempt, and a "run" is the failures since the last delivery. The top of flow_control.hpp has the rules, and follows
// a 429 to its end.
//
// `tried` describes the start of the delivery whose outcome has come. Moments have rising sequence numbers, so
// `tried.started_at.sequence_number > pause_start_seq` means that the request was sent after the pause began. An
// outcome is `in_doubt` if it may concern only its event, and `never_counts` marks a refusal.

#include "engine/flow/flow_control.hpp"

#include <algorithm>
#include <bit>
#include <cmath>

#include "engine/flow/failure.hpp"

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

}  // namespace

std::size_t FlowControl::claim_limit(Timestamp now) const noexcept {
  if (now < trouble_.pause_end || now < trouble_.probe_deadline) return 0;
  return is_probing() ? 1 : ramp_claim_size_;
}

bool FlowControl::is_limiting_retries(const FlowSettings& settings) const noexcept {
  return (settings.limits_retries_after_streak &&
          (streak_.failures >= kLongFailureStreak || (run_.is_stored && is_failing()))) ||
         (trouble_.down_since && !is_unreachable());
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
  return (trouble_.down_since && claim_limit(now) == 0) ||
         ((trouble_.down_since || streak_.failures >= kLongFailureStreak) && next_retries_at(now, settings));
}

// There are three reasons to think that an event is bad, and each has its pace.
unsigned FlowControl::follower_probe_scale(const Event& event, const FlowSettings& settings) const {
  if (!is_retry(event) || is_probing()) return 0;
  // It has waited behind a bad event. If each bad one in a backlog took ten minutes, that might never be caught up.
  if (event.create_time + settings.clock_offset <= bad_event_found_at_ && bad_event_found_at_ != Timestamp{} &&
      std::max<std::int64_t>(static_cast<std::int64_t>(streak_.failures), event.retry_count) >= kPoisonEventAttempts)
    return kProbeScaleWithoutOutage;
  // It has failed for ten minutes while others arrived. Its delays grow, and the probes with them.
  if (event.retry_count >= kPoisonEventAttempts && !is_failing() && !trouble_.down_since)
    if (const auto turns =
            settings.retry_policy->total_delay(event.retry_count) / (kFailurePeriod * kPeriodsPerFollowerProbe))
      return static_cast<unsigned>(std::min<std::int64_t>(kProbeScaleWithoutOutage * turns, kLargestProbeScale));
  return due_follower_probe_scale();
}

// Nothing has arrived for ten minutes, which may well be an outage. The scales are 1, 2, 1, 4, 1, 2, 1, 8 and so on. So
// most probes are short, and yet one of them gets past a long series of bad events.
unsigned FlowControl::due_follower_probe_scale() const noexcept {
  if (is_probing() || !is_follower_probe_due()) return 0;
  return std::min(1U << std::countr_zero(run_.shared->periods / kPeriodsPerFollowerProbe), kLargestProbeScale);
}

bool FlowControl::is_follower_probe_due() const noexcept {
  return run_.shared && run_.shared->periods != 0 && run_.shared->periods % kPeriodsPerFollowerProbe == 0;
}

// The count stands still while a probe is due, and the probe moves it on.
void FlowControl::count_failure_period(Timestamp now) noexcept {
  if (!run_.shared || is_follower_probe_due() || std::chrono::abs(now - run_.shared->period_began) < kFailurePeriod)
    return;
  ++run_.shared->periods;
  run_.shared->period_began = now;
}

void FlowControl::note_follower_probe(Timestamp now) noexcept {
  bad_event_found_at_ = {};
  if (!is_follower_probe_due()) return;
  ++run_.shared->periods;
  run_.shared->period_began = now;
}

void FlowControl::note_delivery_start(const Event& event, bool is_alone, Timestamp now,
                                      const FlowSettings& settings) noexcept {
  trouble_.probe_due_since.reset();
  if (is_alone) deliveries_.min_latency_since_idle = Duration::max();
  concurrency_.note_start(is_alone, trouble_.down_since.has_value(), settings.timeout, now);
  if (is_probing())
    trouble_.probe_deadline = now + (is_unreachable() ? kMaxProbeDuration : settings.breaker_options.first_pause);
  if (is_retry(event) && is_limiting_retries(settings))
    streak_.next_retry_round = now + next_pause_length(now, settings);
  rate_.note_start(now);
}

void FlowControl::note_not_sent(const DeliveryStart& tried) noexcept {
  if (tried.started_at.sequence_number > trouble_.pause_start_seq) trouble_.probe_deadline = {};
}

void FlowControl::record_outcome(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                 SequencedTime now, const FlowSettings& settings) {
  note_not_sent(tried);
  if (outcome.kind == Kind::unavailable) {
    concurrency_.begin_possible_outage(tried, now, trouble_.down_since.has_value(), ramp_claim_size_ != kUnlimited,
                                       deliveries_);
  } else {
    deliveries_.min_latency = std::min(deliveries_.min_latency, now.time - tried.started_at.time);
    // A long streak of quick failures is an outage. Events that hang or are refused may be a series of bad ones.
    const bool was_long_outage = trouble_.ambiguous_failures >= kLongFailureStreak && !doubts_oldest_events(now.time);
    concurrency_.end_possible_outage(
        {streak_.failures > 1 || is_probing(), is_retry(event) || is_probing() || was_long_outage}, tried, now,
        deliveries_);
    note_answer(tried, now);
  }
  if (outcome.kind == Kind::delivered)
    note_delivery(event, tried, now, settings);
  else
    note_failure(event, outcome, tried, now, settings);
}

void FlowControl::note_answer(const DeliveryStart& tried, SequencedTime now) noexcept {
  // An answer to an earlier request does not take back what the endpoint has said since.
  if (tried.started_at.sequence_number < trouble_.pause_start_seq) return;
  if (is_probing() || (ramp_claim_size_ != kUnlimited && tried.started_at.sequence_number > last_ramp_seq_)) {
    ramp_claim_size_ = is_probing() ? 2 : 2 * ramp_claim_size_ < kRampEndClaimSize ? 2 * ramp_claim_size_ : kUnlimited;
    last_ramp_seq_ = now.sequence_number;
  }
  trouble_ = {};
}

void FlowControl::note_delivery(const Event& event, const DeliveryStart& tried, SequencedTime now,
                                const FlowSettings& settings) {
  rate_.raise(tried, deliveries_);
  rate_.note_delivery();
  concurrency_.note_answer(tried, now.time, settings.timeout, deliveries_);
  deliveries_.add(tried, now);
  if (is_retry(event)) earned_retry_credits_ += 2;
  if (!refused_events_.empty()) refused_events_.erase(event.id);
  // The microsecond ends a stored run even if the clock, as in a test, has not moved since the run began.
  end_failure_run(run_.is_stored ? now.time + 1us : failure_run_cutoff_);
}

void FlowControl::note_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                               SequencedTime now, const FlowSettings& settings) {
  const bool is_event_specific =
      is_ambiguous_failure(outcome) && track_refusal(event, outcome, tried.supports_pacing ? now : tried.started_at);
  if (is_near_timeout(now.time - tried.started_at.time, settings.timeout)) {
    concurrency_.note_timeout(tried, now.time, settings.timeout, deliveries_);
    oldest_in_doubt_until_ = now.time + kTimeoutsOfDoubt * settings.timeout;
  } else if (is_failed_attempt(outcome)) {
    rate_.raise(tried, deliveries_);
    concurrency_.note_answer(tried, now.time, settings.timeout, deliveries_);
  }
  note_overload(event, outcome, tried, now);
  if (pauses_at_once(outcome) && !is_event_specific) {
    begin_pause(outcome.never_counts ? ProbeReason::after_refusal : ProbeReason::after_unreachable, outcome, tried, now,
                settings);
    if (!outcome.never_counts) return;
  }
  const bool may_be_bad = settings.probes_followers && may_be_fault_of_event(outcome);
  if (may_be_bad) count_failure_period(now.time);
  const FailureWeight weight = failure_weight_of(event, outcome, settings);
  // The failure says nothing about the endpoint if another event was delivered meanwhile, or this one is known as bad.
  if (deliveries_.has_any_since(tried.started_at) || weight == FailureWeight::none) return;

  if (streak_.failures++ == 0) streak_.started_at = now.time;
  streak_.last_failure_at = now.time;
  if (outcome.kind == Kind::unavailable && !pauses_at_once(outcome) && !is_event_specific &&
      weight == FailureWeight::full)
    count_ambiguous_failure(event, outcome, tried, now, settings);
  if (is_failed_attempt(outcome) || (costs_attempt_unless_down(outcome) && !trouble_.down_since))
    extend_failure_run(event, outcome, weight, now.time);
  else if (may_be_bad)  // One event at which the receiver hangs up makes it look down.
    extend_failure_run(event, outcome, FailureWeight::light, now.time);
  streak_.next_retry_round = now.time + next_pause_length(now.time, settings);
}

void FlowControl::note_overload(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                SequencedTime now) noexcept {
  if (outcome.overloaded && !is_retry(event) && retry_after_of(outcome) <= kMaxRetryAfterForRateCut)
    rate_.note_refused_first_try(tried, now, deliveries_);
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
  if (is_first) return false;
  // If nothing else was sent, an event that was already refused alone is still taken to be. That applies only to
  // refusals that cost no attempt, since any other failure would then be counted against the event.
  const bool is_event_specific =
      deliveries_.last.sequence_number > before || (outcome.never_counts && refused.repeated_refusals > 0 && is_alone);
  refused.repeated_refusals += is_event_specific ? 1 : 0;
  return is_event_specific;
}

void FlowControl::count_ambiguous_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                          SequencedTime now, const FlowSettings& settings) {
  if (++trouble_.ambiguous_failures < kLongFailureStreak && deliveries_.last.sequence_number != 0 &&
      now.time - deliveries_.last.time < kMinOutageDuration)
    return;
  // The endpoint can be reached again, so new events need not wait for each other, even if the first ones hang.
  if (is_unreachable() && tried.started_at.sequence_number > trouble_.pause_start_seq)
    trouble_.probe_reason = ProbeReason::none;
  // While the endpoint is down, only a failed probe counts as a further outage.
  if (!trouble_.down_since || tried.started_at.time >= streak_.next_retry_round || tried.in_flight_count == 1)
    mark_down(now.time);
  if (outcome.retry_after)
    trouble_.retry_after_end =
        std::max(trouble_.retry_after_end, refused_events_[event.id].not_before = now.time + retry_after_of(outcome));
  // Only a long streak of refusals pauses new events too.
  if (!outcome.never_counts || trouble_.ambiguous_failures < kLongFailureStreak) return;
  trouble_.pause_end = std::max(now.time + next_pause_length(now.time, settings), trouble_.retry_after_end);
  trouble_.pause_start_seq = now.sequence_number;
  oldest_in_doubt_until_ = trouble_.pause_end + kTimeoutsOfDoubt * std::max(settings.timeout, kMinOutageDuration);
}

void FlowControl::mark_down(Timestamp now) noexcept {
  ++outage_count_;
  trouble_.probe_due_since.reset();
  if (!trouble_.down_since) trouble_.down_since = now;
}

void FlowControl::begin_pause(ProbeReason probes, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                              const FlowSettings& settings) {
  // A request that was under way when the pause began starts no new pause. Only its Retry-After can extend this one.
  if (tried.started_at.sequence_number > trouble_.pause_start_seq) {
    mark_down(now.time);
    trouble_.probe_reason = probes;
    // The probe may have been refused for itself, so new events wait only briefly. Retries wait for their round.
    trouble_.pause_end = now.time + (probes == ProbeReason::after_refusal ? settings.breaker_options.first_pause
                                                                          : next_pause_length(now.time, settings));
    trouble_.pause_start_seq = now.sequence_number;
  }
  trouble_.pause_end = std::max(trouble_.pause_end, now.time + retry_after_of(outcome));
}

Duration FlowControl::next_pause_length(Timestamp now, const FlowSettings& settings) const noexcept {
  const Duration trouble =
      has_last_attempt_failed() || run_.shared ? now - trouble_.down_since.value_or(streak_.started_at) : 0s;
  return std::min(std::max(trouble / kOutageToPauseRatio, settings.breaker_options.first_pause),
                  settings.breaker_options.max_pause);
}

void FlowControl::note_claim(Timestamp now, const FlowSettings& settings) noexcept {
  if (!trouble_.down_since || now < std::max(next_try_time(settings), trouble_.probe_deadline)) return;
  if (now - trouble_.probe_due_since.emplace(trouble_.probe_due_since.value_or(now)) >= kDownStateTimeout)
    trouble_ = {};
}

std::optional<Timestamp> FlowControl::down_expires_at() const noexcept {
  return trouble_.probe_due_since ? std::optional(*trouble_.probe_due_since + kDownStateTimeout) : std::nullopt;
}

void FlowControl::try_now(Timestamp now) noexcept {
  trouble_.pause_end = std::min(trouble_.pause_end, now);
  streak_.next_retry_round = trouble_.probe_deadline = trouble_.retry_after_end = {};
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
  if (costs_attempt_unless_down(outcome) && !trouble_.down_since && (!at_claim.was_down || repeats > 0))
    cost.counts_as = Kind::retry;
  if (cost.counts_as == Kind::retry && costs_attempt(event, outcome, at_claim, settings)) cost.attempts = 1;
  if (cost.attempts == 0 && (cost.counts_as == Kind::retry || is_ambiguous_failure(outcome)))
    cost.delay = uncharged_retry_delay(event, outcome, cost, settings);
  return cost;
}

bool FlowControl::costs_attempt(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                                const FlowSettings& settings) const {
  if (!needs_success_between_failures(event, settings)) return !at_claim.was_failing;
  const bool has_other_arrived = has_success_since_last_failure(event, outcome, settings);
  if (!is_poison_event(event, settings)) return has_other_arrived || (event.retry_count == 0 && !at_claim.was_failing);
  // Its delays go on growing while nothing arrives. But that may be an outage, which must not take its last attempt
  // where its death frees nothing.
  const bool is_last = event.retry_count >= event.max_retry_count - 1;
  return !at_claim.was_failing && (!is_last || has_other_arrived || at_claim.probes_followers);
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
  const bool is_needed_as_probe = cost.counts_as == Kind::unavailable || is_failing();
  if (!is_needed_as_probe) return std::max(retry_after, settings.retry_policy->delay(event.retry_count, 0));
  const Duration delay = settings.retry_policy->delay(std::min(event.retry_count, kPoisonEventAttempts - 1), 0);
  return std::max(retry_after, std::min(delay, kMaxUnchargedRetryDelay));
}

void FlowControl::extend_failure_run(const Event& event, const Outcome& outcome, FailureWeight weight,
                                     Timestamp now) noexcept {
  FailureRun& run = run_.shared ? *run_.shared : run_.shared.emplace(FailureRun{now, now, false, 0, now});
  if (!run.is_failing && !is_retry(event)) {
    run.joined = now;
    streak_.started_at = now;  // An event's retries do not wait for the pauses that earlier failures have earned.
  }
  run_.has_failed_retry = run_.has_failed_retry || (is_retry(event) && outcome.kind != Kind::rejected);
  if (weight != FailureWeight::full) return;
  // The array has room for two ids, so the third different event finds no place and makes the run failing.
  const auto has_room = [&](const auto& id) { return !id || id == event.id; };
  if (auto* const place = std::find_if(run_.first_event_ids.begin(), run_.first_event_ids.end(), has_room);
      place != run_.first_event_ids.end())
    *place = event.id;
  else
    run.is_failing = true;
}

bool FlowControl::is_failure_run_over(const FailureRun& run) const noexcept {
  return std::max(deliveries_.last.time, failure_run_cutoff_) > run.since;
}

bool FlowControl::is_probe_overdue(Timestamp now) const noexcept {
  return run_.shared && now > std::max({next_retry_round_time(), streak_.last_failure_at, trouble_.pause_end,
                                        trouble_.probe_deadline}) +
                                  kProbeOverdueAfter;
}

void FlowControl::merge_stored_failure_run(const FailureRun& noted) noexcept {
  (run_.shared ? *run_.shared : run_.shared.emplace(noted)).merge(noted);
  streak_.started_at = run_.shared->joined;
  run_.has_failed_retry = run_.is_stored = true;
}

void FlowControl::end_failure_run(std::optional<Timestamp> emptied_at) noexcept {
  failure_run_cutoff_ = emptied_at.value_or(failure_run_cutoff_);
  run_ = {};
  streak_.next_retry_round = {};
  if (emptied_at) streak_.failures = 0;
}

DestinationCondition FlowControl::condition() const noexcept {
  if (trouble_.down_since) return DestinationCondition::down;
  if (!run_.shared) return DestinationCondition::up;
  return is_failing() ? DestinationCondition::failing : DestinationCondition::suspect;
}

Timestamp FlowControl::next_try_time(const FlowSettings& settings) const noexcept {
  return std::max({trouble_.pause_end, trouble_.retry_after_end,
                   is_limiting_retries(settings) ? streak_.next_retry_round : Timestamp{}});
}

std::optional<Timestamp> FlowControl::last_delivery_time() const noexcept {
  return deliveries_.last.sequence_number != 0 ? std::optional(deliveries_.last.time) : std::nullopt;
}

bool FlowControl::is_healthy_and_unlimited() const noexcept {
  return !has_last_attempt_failed() && !run_.shared && ramp_claim_size_ == kUnlimited && rate_.limit() == kNoLimit &&
         concurrency_.limit() == kUnlimited;
}

std::size_t FlowControl::starts_allowed_within(Duration time) const noexcept {
  return rate_.limit() == kNoLimit ? kUnlimited : 1 + static_cast<std::size_t>(rate_.limit() * Seconds{time}.count());
}

void FlowControl::report_limits(const std::string& endpoint, std::vector<EndpointLimit>& limits) const {
  if (rate_.limit() != kNoLimit)
    limits.push_back({endpoint, "overloaded", static_cast<std::size_t>(std::lround(rate_.limit()))});
  if (concurrency_.limit() != kUnlimited) limits.push_back({endpoint, concurrency_.reason(), concurrency_.limit()});
}

}  // namespace waybill
