#pragma once
// Flow control: how a relay fits its sending to a receiver that fails or is overloaded, and what a failure costs the
// event. docs/concepts/retries.md says what users see of this.
//
// The problem is that a failure rarely says whose fault it is. A 502 or a timeout can mean that the receiver is down,
// or that this one event upsets it. A 429 can apply to all requests, or to one customer's. A plain circuit breaker
// always blames the receiver, so a few bad events hold up all good ones. Plain retries always blame the event, so a
// long outage makes good events dead. The rules here go by what has happened to other events in the meantime:
//
//  1. A failure first delays only its own event, by the retry delay or the Retry-After. Events that were never tried do
//     not wait for it.
//  2. New events are held back only if the endpoint can't be reached, or refuses them (429, 401, a redirect). An
//     unreachable endpoint is probed with one event after each pause. From the 16th refusal in a row, each begins a
//     pause. The oldest events may all be bad, so after that or a timeout, every second claim takes the newest ones.
//  3. Retries get a quarter of the slots, and each successful retry makes room for two more. After 16 failures in a
//     row, or while the endpoint is down, only a round of five is sent after each pause: the newest, and four drawn by
//     chance. One delivery releases all of them.
//  4. Two limits adapt (flow_limits.hpp). The rate is limited when a third of the first tries are refused as too many.
//     The concurrency is cut when requests queue up or time out, or when raising the load has brought the endpoint
//     down. It starts low, and rises as far as the answers' times allow.
//  5. A failure costs an attempt if it is the event's first, or if another event was delivered since the event last
//     failed. So an outage makes no event dead, while a bad event still runs out of attempts.
//  6. Where an event's death would free its aggregate, the other event may be a later one of that aggregate. After ten
//     minutes of failures, such "followers" are sent right after the event fails once more. If one arrives, the events
//     that it has passed are dead. follower_probe_scale() says when, and engine/relay/window.cpp does it.
//
// This is what happens to an event that gets HTTP 429:
//
//  1. The HTTP transport (http_outcome.cpp) reports the outcome `unavailable` with the Retry-After and three flags:
//     `never_counts` (it must cost no attempt), `in_doubt` (it may concern only this event) and `overloaded`.
//  2. Window::end() frees the slot. If aggregates are ordered, the later events of the same aggregate go back to the
//     store unsent. Gate::end() passes the outcome on at once, and it arrives in note_failure() of this class.
//  3. note_overload() tells the endpoint's AdaptiveRate, unless the event is a retry or the Retry-After is longer
//     than 2 seconds. If that limits the rate, Gate::begin() spaces the following requests by it.
//  4. If other events are being delivered, the endpoint stays up. If none was delivered in the last second, or this is
//     the 16th refusal in a row, count_ambiguous_failure() marks it as down. All retries then wait for the Retry-After
//     and go in small rounds. From the 16th refusal in a row, new events wait for a pause as well.
//  5. In the relay's next step, cost_of() has the event stored as failed with an unchanged `retry_count`. So no number
//     of 429s makes an event dead. It is due after the Retry-After or a retry delay of up to 5 seconds, whichever is
//     longer. The Retry-After of an endpoint that is down stays in memory instead, where `waybill try` can overrule it.
//  6. When the event is due, a claim takes it again, as far as claim_limit() and retry_limit() allow.
//  7. If it gets another 429 although other events were delivered in between, track_refusal() concludes that the
//     refusal is specific to this event. The event then waits alone, 1.5 times as long each time, up to 5 minutes (or
//     for a longer Retry-After). Such a refusal does not count towards a pause.
//  8. The next delivery ends the condition `down` and releases all retries. Each delivery raises the rate a little,
//     until the limit is gone.

#include <algorithm>
#include <array>
#include <unordered_map>

#include "engine/flow/flow_limits.hpp"
#include "waybill/destination_condition.hpp"
#include "waybill/endpoint_breakers.hpp"
#include "waybill/retry_policy.hpp"

namespace waybill {

/// The settings of the flow control, which come from the route.
struct FlowSettings {
  BreakerOptions breaker_options{};
  const RetryPolicy* retry_policy{nullptr};  ///< Required for the questions about what a failure costs.
  Duration timeout{0};                       ///< The timeout of one delivery. With 0, queueing is not detected.
  Duration clock_offset{0};                  ///< How far the flow control's time is ahead of the store's.
  bool limits_retries_after_streak{true};    ///< See DestinationFlow::settings_for_whole_destination().
  bool probes_followers{false};              ///< An event's death may free the later events of its aggregate.
};

/// What was known of the destination when an event was claimed.
struct ConditionAtClaim {
  bool was_down{false};
  /// A failing destination spares the attempts only of events that were claimed when that was already known. The batch
  /// that first shows it to be failing still counts, or a few bad events together would never become dead.
  bool was_failing{false};
  bool probes_followers{false};  ///< See FlowSettings.
};

/// What an outcome costs its event.
struct FailureCost {
  /// A 502 or a timeout counts as `retry` unless the endpoint is down. Any other outcome counts as what it is.
  Outcome::Kind counts_as{};
  std::int32_t attempts{0};  ///< None or one.
  /// It is set for a failure that costs no attempt, and says when the event is due again.
  std::optional<Duration> delay{};
  unsigned repeated_refusals{0};  ///< How often the event was refused again although others were delivered in between.
};

/// Returns the run of failures with all its times moved forward by `offset`.
[[nodiscard]] inline FailureRun shifted_in_time(const FailureRun& run, Duration offset) noexcept {
  return {run.since + offset, run.joined + offset, run.is_failing, run.periods, run.period_began + offset};
}

/// Holds all that a relay knows of one endpoint, and makes all decisions about it by the rules at the top of this file.
/// An endpoint is an address, a topic or a handler; a destination as a whole has a FlowControl too. The public
/// conditions (up, suspect, failing, down) are derived from this state.
///
/// Thread-compatible. It has no lock and no clock: the Gate supplies both.
class FlowControl {
 public:
  // What may go.

  /// Returns how many events a claim may take: none during a pause, one as a probe, and after a successful probe twice
  /// as many with each round trip.
  [[nodiscard]] std::size_t claim_limit(Timestamp now) const noexcept;
  /// Returns how many of the claimed events may be retries: any number normally, and a few after each pause while the
  /// endpoint is down or keeps failing.
  [[nodiscard]] std::size_t retry_limit(Timestamp now, const FlowSettings& settings) const noexcept;
  /// Returns how many more retries a window with these `slots` may claim when it already has `held` retries. The call
  /// uses up the extra room that successful retries have earned.
  [[nodiscard]] std::size_t take_retry_allowance(std::size_t slots, std::size_t held) noexcept;
  /// Returns how many deliveries may be under way at once, or kUnlimited.
  [[nodiscard]] std::size_t concurrency_limit() const noexcept { return concurrency_.limit(); }
  /// Returns how many deliveries the current rate allows within `time`, or kUnlimited.
  [[nodiscard]] std::size_t starts_allowed_within(Duration time) const noexcept;
  /// Returns the earliest time at which the rate and the slow start allow one more delivery beside those `under_way`.
  [[nodiscard]] Timestamp next_send_time(std::size_t under_way) const noexcept {
    return std::max(rate_.next_send_time(), concurrency_.next_send_time(under_way));
  }
  /// Returns whether the oldest new events may all be bad, and would hold up good ones.
  [[nodiscard]] bool doubts_oldest_events(Timestamp now) const noexcept { return now < oldest_in_doubt_until_; }
  [[nodiscard]] Timestamp pause_end() const noexcept { return trouble_.pause_end; }
  /// Returns when the next round of retries may go, or nullopt if they wait for none.
  [[nodiscard]] std::optional<Timestamp> next_retries_at(Timestamp now, const FlowSettings& settings) const noexcept;
  /// Returns the end of a Retry-After that the event got while the endpoint was down, and forgets it. The caller must
  /// store that time as the event's due time. Returns Timestamp{} if there is none.
  [[nodiscard]] Timestamp take_retry_after(const Event& event);
  /// Returns whether this relay should leave the events to other relays, because it is in trouble and no probe is due.
  [[nodiscard]] bool yields_to_other_relays(Timestamp now, const FlowSettings& settings) const noexcept;
  /// Returns 0 unless followers must be tried if this retry fails. A higher scale allows more of them, and more time.
  [[nodiscard]] unsigned follower_probe_scale(const Event& event, const FlowSettings& settings) const;
  /// Returns the scale that holds for any retry because nothing has arrived for long, or 0.
  [[nodiscard]] unsigned due_follower_probe_scale() const noexcept;

  // What happens.

  /// Records that a delivery begins. `is_alone` says that no other delivery to the endpoint is under way.
  void note_delivery_start(const Event& event, bool is_alone, Timestamp now, const FlowSettings& settings) noexcept;
  /// Records that the event was not sent after all. If it was the probe, another event may take its place.
  void note_not_sent(const DeliveryStart& tried) noexcept;
  /// Records the outcome of an event that was sent.
  void record_outcome(const Event& event, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                      const FlowSettings& settings);
  /// Records that the receiver has answered, which ends a pause. It is also called on the whole destination when one of
  /// its endpoints has answered with a refusal.
  void note_answer(const DeliveryStart& tried, SequencedTime now) noexcept;
  /// Lets the rate hear of a refused first try. It is also called on the whole destination for one of its endpoints.
  void note_overload(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                     SequencedTime now) noexcept;
  /// Records that followers are about to be tried, so that the next such probe waits for its turn.
  void note_follower_probe(Timestamp now) noexcept;
  /// Records that a follower has arrived, and so has shown the events before it to be bad.
  void note_bad_event(Timestamp now) noexcept { bad_event_found_at_ = now; }
  /// Call it before each claim. It ends the condition `down` if a probe has long been due and no event was there for
  /// it.
  void note_claim(Timestamp now, const FlowSettings& settings) noexcept;
  /// Returns when note_claim() will end the condition `down` if no event comes.
  [[nodiscard]] std::optional<Timestamp> down_expires_at() const noexcept;
  /// Ends all pauses and Retry-After waits that are kept here, as `waybill try` asks.
  void try_now(Timestamp now) noexcept;

  // What a failure costs.

  /// Judges an outcome that was recorded, for the event's settlement.
  [[nodiscard]] FailureCost cost_of(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                                    const FlowSettings& settings) const;
  /// Returns the length of the next pause: a fifth of the time that the trouble has lasted, within the settings'
  /// bounds.
  [[nodiscard]] Duration next_pause_length(Timestamp now, const FlowSettings& settings) const noexcept;

  // Views.

  [[nodiscard]] DestinationCondition condition() const noexcept;
  [[nodiscard]] bool is_failing() const noexcept { return run_.shared && run_.shared->is_failing; }
  [[nodiscard]] std::optional<Timestamp> down_since() const noexcept { return trouble_.down_since; }
  /// Returns when the current pause, Retry-After and wait for a round of retries are all over.
  [[nodiscard]] Timestamp next_try_time(const FlowSettings& settings) const noexcept;
  /// Returns how often the endpoint has gone down, or a probe has found it still down.
  [[nodiscard]] std::uint64_t outage_count() const noexcept { return outage_count_; }
  /// Returns whether events are sent one at a time, as probes.
  [[nodiscard]] bool is_probing() const noexcept { return trouble_.probe_reason != ProbeReason::none; }
  [[nodiscard]] bool is_unreachable() const noexcept { return trouble_.probe_reason == ProbeReason::after_unreachable; }
  [[nodiscard]] bool has_last_attempt_failed() const noexcept { return streak_.failures > 0 || trouble_.down_since; }
  [[nodiscard]] std::optional<Timestamp> last_delivery_time() const noexcept;
  /// Appends the rate and the concurrency to `limits`, each only if it is lowered.
  void report_limits(const std::string& endpoint, std::vector<EndpointLimit>& limits) const;
  /// Returns whether the endpoint has no current failure and no limit, so that claims and views can ignore it.
  [[nodiscard]] bool is_healthy_and_unlimited() const noexcept;

  // The run of failures, which relays share through the store.

  /// Returns the failures since the last delivery, or nullopt if there are none.
  [[nodiscard]] const std::optional<FailureRun>& failure_run() const noexcept { return run_.shared; }
  /// Returns whether the run is more than a stray error.
  [[nodiscard]] bool is_failure_run_lasting() const noexcept {
    return run_.shared && (run_.shared->is_failing || run_.has_failed_retry);
  }
  /// Returns whether the run is recorded in the store.
  [[nodiscard]] bool is_failure_run_stored() const noexcept { return run_.is_stored; }
  /// Returns whether `run` is over: since it began, an event was delivered or no failed event was left.
  [[nodiscard]] bool is_failure_run_over(const FailureRun& run) const noexcept;
  /// Returns whether a probe is overdue, so that no event may be left for one.
  [[nodiscard]] bool is_probe_overdue(Timestamp now) const noexcept;
  /// Merges a run that is recorded in the store into this endpoint's own.
  void merge_stored_failure_run(const FailureRun& noted) noexcept;
  /// Ends the run without a delivery of this relay. `emptied_at` is set if that is because no failed event is left.
  void end_failure_run(std::optional<Timestamp> emptied_at) noexcept;

 private:
  /// Says why new events go one at a time.
  enum class ProbeReason : std::uint8_t { none, after_unreachable, after_refusal };
  /// What is remembered of an event that found the endpoint unavailable, perhaps through its own fault.
  struct RefusedEvent {
    std::uint64_t last_failure_seq{0};         ///< The SequencedTime::sequence_number of its last failure.
    std::uint64_t outage_count_at_failure{0};  ///< The value of outage_count() at that failure.
    unsigned repeated_refusals{0};             ///< See repeated_refusals_of().
    Timestamp not_before{};                    ///< See take_retry_after().
  };
  /// The failures since the last delivery. A failure is not counted if another event was delivered while it was under
  /// way.
  struct Streak {
    std::size_t failures{0};
    Timestamp started_at{};
    Timestamp last_failure_at{};
    Timestamp next_retry_round{};  ///< When the next round of retries may be sent.
  };
  /// The run of failures that relays share, and what this one knows of it besides.
  struct Run {
    std::optional<FailureRun> shared{};
    std::array<std::optional<std::int64_t>, 2> first_event_ids{};  ///< Its first different events.
    bool has_failed_retry{false};
    bool is_stored{false};
  };
  /// What holds events back while the endpoint gives no answer but refusals. Any other answer ends all of it.
  struct Trouble {
    std::optional<Timestamp> down_since{};
    std::size_t ambiguous_failures{0};  ///< See count_ambiguous_failure().
    ProbeReason probe_reason{ProbeReason::none};
    Timestamp pause_end{};
    /// The SequencedTime::sequence_number of the pause's start. Requests from before it are no probes.
    std::uint64_t pause_start_seq{0};
    Timestamp retry_after_end{};
    Timestamp probe_deadline{};                  ///< The probe under way keeps other events out until then at most.
    std::optional<Timestamp> probe_due_since{};  ///< Since then a probe has been due, and no event was sent.
  };

  void note_delivery(const Event& event, const DeliveryStart& tried, SequencedTime now, const FlowSettings& settings);
  void note_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                    const FlowSettings& settings);
  /// Remembers that the event found the endpoint unavailable. Returns whether the failure is specific to this event: it
  /// has failed in this way before, and other events were delivered in between.
  [[nodiscard]] bool track_refusal(const Event& event, const Outcome& outcome, SequencedTime now);
  [[nodiscard]] bool costs_attempt(const Event& event, const Outcome& outcome, ConditionAtClaim at_claim,
                                   const FlowSettings& settings) const;
  /// Returns the delay after which an event is due again, for a failure that has cost it no attempt. Once it is due,
  /// retry_limit() may still hold it back.
  [[nodiscard]] Duration uncharged_retry_delay(const Event& event, const Outcome& outcome, const FailureCost& cost,
                                               const FlowSettings& settings) const;
  /// Returns how often the event was refused again although other events were delivered in between.
  [[nodiscard]] unsigned repeated_refusals_of(const Event& event) const;
  /// Returns how much this failure says about the endpoint, rather than about the event.
  [[nodiscard]] FailureWeight failure_weight_of(const Event& event, const Outcome& outcome,
                                                const FlowSettings& settings) const;
  /// Returns whether the endpoint has delivered another event since this event last failed.
  [[nodiscard]] bool has_success_since_last_failure(const Event& event, const Outcome& outcome,
                                                    const FlowSettings& settings) const;
  /// Counts a failure that may be the fault of the endpoint or of the event, such as a 429, a 502 or a timeout. It
  /// marks the endpoint as down unless that has just delivered, and starts a pause after a streak of refusals.
  void count_ambiguous_failure(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                               SequencedTime now, const FlowSettings& settings);
  /// Adds the failure to the run. The third different event with full weight makes the endpoint `failing`.
  void extend_failure_run(const Event& event, const Outcome& outcome, FailureWeight weight, Timestamp now) noexcept;
  void count_failure_period(Timestamp now) noexcept;
  [[nodiscard]] bool is_follower_probe_due() const noexcept;
  void mark_down(Timestamp now) noexcept;
  /// Holds back all events for a pause, after which they are sent one at a time until the endpoint answers.
  void begin_pause(ProbeReason probes, const Outcome& outcome, const DeliveryStart& tried, SequencedTime now,
                   const FlowSettings& settings);
  [[nodiscard]] Timestamp next_retry_round_time() const noexcept {
    return std::max(streak_.next_retry_round, trouble_.retry_after_end);
  }
  /// Returns whether retries are sent only in small rounds, with a pause between the rounds.
  [[nodiscard]] bool is_limiting_retries(const FlowSettings& settings) const noexcept;

  RecentDeliveries deliveries_;
  Streak streak_;
  Run run_;
  Trouble trouble_;
  AdaptiveRate rate_;
  AdaptiveConcurrency concurrency_;
  std::unordered_map<std::int64_t, RefusedEvent> refused_events_;  ///< The key is the event's id.
  std::size_t earned_retry_credits_{0};  ///< Extra retries for the next claim: two for each that has succeeded.
  Timestamp failure_run_cutoff_{};       ///< Runs that began before this time are over. See is_failure_run_over().
  std::uint64_t outage_count_{0};
  Timestamp oldest_in_doubt_until_{};
  Timestamp bad_event_found_at_{};           ///< When a follower last arrived, unless one was tried in vain since.
  std::size_t ramp_claim_size_{kUnlimited};  ///< The size of claims after a pause. It doubles with each round trip.
  std::uint64_t last_ramp_seq_{0};           ///< When it last doubled. Only a later request doubles it again.
};

}  // namespace waybill
