#pragma once
// All that a relay knows of one endpoint, and all decisions about it. An endpoint is an address, a topic or a handler.
// A destination as a whole is one too. docs/concepts/retries.md says what users see of this.
//
// A failure rarely says whose fault it is, so no rule here asks that. They go by what else has happened:
//
//  1. An answer concerns its own event first. The event waits for its retry delay or its Retry-After, and an event that
//     was never tried does not wait for it. So bad events in any number cost good ones only their own first tries.
//  2. Only an endpoint that says so holds back new events. If it can't be reached, it is probed with one event after
//     each pause. If it refuses 16 events in a row (429, 401, a redirect), it gets a pause, and then a larger round.
//  3. Retries get a quarter of the slots, and each that arrives makes room for two more. After 16 failures in a row,
//     or while the endpoint is down, a few of them go after each pause. One delivery releases all.
//  4. Two limits adapt, as a sender's window does in TCP. A sign of overload cuts one of them, once for each round
//     trip, and each answer raises both a little. The rate is cut when the endpoint says that it is overloaded. The
//     concurrency is cut when requests queue up there, or when raising the load has brought it down.
//  5. A failure costs an attempt if it is the event's first, or if another event has arrived since its last one. So an
//     outage kills nothing, and a bad event dies.
//
// The released conditions (up, suspect, failing, down) are views of this state.

#include <algorithm>
#include <array>
#include <limits>
#include <unordered_map>

#include "flow_constants.hpp"
#include "waybill/endpoint_breakers.hpp"
#include "waybill/retry_policy.hpp"

namespace waybill {

inline constexpr std::size_t kUnlimited = std::numeric_limits<std::size_t>::max();

/// The time never goes back. The numbers rise, and so order what happens at the same time.
struct Moment {
  Timestamp time{};
  std::uint64_t number{0};
};

/// Describes how a delivery began.
struct Try {
  Moment begun{};
  std::size_t load{1};            ///< So many were under way with it.
  std::size_t slots{kUnlimited};  ///< So many could have been. Without a number, no limit adapts.
  bool is_paced{false};           ///< Its sender can keep to a rate, which one that takes batches can't.
};

/// What a route and the rules of its store choose.
struct FlowSettings {
  BreakerOptions pauses{};
  Probing probing{};
  const RetryPolicy* retry{nullptr};  ///< It is needed if `probing.while_suspect` is set.
  Duration timeout{0};                ///< With 0, no queue is noticed.
  Duration clock_offset{0};           ///< So far the time of a Moment is ahead of the times in events.
};

/// Returns the run as a clock shows it that is ahead by `offset`.
[[nodiscard]] inline FailureRun shifted(const FailureRun& run, Duration offset) noexcept {
  return {run.since + offset, run.joined + offset, run.is_failing, run.hours, run.hour_began + offset};
}

/// It has no lock and no clock. Thread-compatible.
class FlowControl {
 public:
  // What may go.

  /// Returns how many events a claim may take: none in a pause, one as a probe, and after it twice as many each round.
  [[nodiscard]] std::size_t most_events(Timestamp now) const noexcept;
  /// Returns how many of those may be retries, by the streak of failures alone.
  [[nodiscard]] std::size_t most_retries(Timestamp now, const FlowSettings& settings) const noexcept;
  /// Returns the retries' share of a window that has `held` of them. It spends the room that deliveries have made.
  [[nodiscard]] std::size_t take_share_of_retries(std::size_t slots, std::size_t held) noexcept;
  [[nodiscard]] std::size_t concurrency() const noexcept;
  /// Returns whether one more delivery may begin. While the endpoint is down, a burst begins with one, then two.
  [[nodiscard]] bool has_room(std::size_t under_way, Timestamp now) const noexcept;
  /// Returns how many deliveries may begin within that time.
  [[nodiscard]] std::size_t begins_within(Duration time) const noexcept;
  [[nodiscard]] Timestamp next_begin() const noexcept { return next_begin_; }
  [[nodiscard]] Timestamp pause_end() const noexcept { return pause_end_; }
  /// Returns when the next round of retries may go, or nullopt if they wait for none.
  [[nodiscard]] std::optional<Timestamp> next_round(Timestamp now, const FlowSettings& settings) const noexcept;
  /// Returns the end of a Retry-After that the event got while the endpoint was down, and leaves it to the store.
  [[nodiscard]] Timestamp take_retry_after(const Event& event);
  /// Returns whether a relay that has no such trouble should get the events, since no probe is due here.
  [[nodiscard]] bool gives_way(Timestamp now, const FlowSettings& settings) const noexcept;

  // What happens.

  void begin(const Event& event, bool is_alone, Timestamp now, const FlowSettings& settings) noexcept;
  /// The event was not sent after all.
  void cancel(const Try& tried) noexcept;
  /// Without a `weight`, it is found from the event's past.
  void record(const Event& event, const Outcome& outcome, const Try& tried, Moment now, const FlowSettings& settings,
              std::optional<FailureWeight> weight = {});
  /// Another of the destination's endpoints has answered.
  void note_answer(const Try& tried, Moment now) noexcept;
  /// Call it before each claim. An endpoint is not called down for ever only because no event is left to probe it.
  void note_claim(Timestamp now, const FlowSettings& settings) noexcept;
  /// Returns when note_claim() will end the condition `down` if no event comes.
  [[nodiscard]] std::optional<Timestamp> lapses_at() const noexcept;
  void try_now(Timestamp now) noexcept;

  // What a failure costs.

  /// Returns how many attempts the outcome `retry` costs: none, one, or all that are left. `was_failing` says that the
  /// event was sent to a destination that was known to be failing.
  [[nodiscard]] std::int32_t attempts_for(const Event& event, const Outcome& outcome, bool was_failing,
                                          const FlowSettings& settings) const;
  /// Returns after how long an event that was not charged is due again. From then on it waits for most_retries().
  /// With nullopt it keeps its due time.
  [[nodiscard]] std::optional<Duration> wait_of(const Event& event, const Outcome& outcome,
                                                const FlowSettings& settings) const;
  /// Returns how often the event was refused again although others had arrived.
  [[nodiscard]] unsigned repeats_of(const Event& event) const;
  /// Returns a fifth of the trouble so far, within the pauses of the settings.
  [[nodiscard]] Duration pause(Timestamp now, const FlowSettings& settings) const noexcept;

  // Views.

  [[nodiscard]] DestinationCondition condition() const noexcept;
  [[nodiscard]] bool is_failing() const noexcept { return run_ && run_->is_failing; }
  [[nodiscard]] std::optional<Timestamp> down_since() const noexcept { return down_since_; }
  [[nodiscard]] Timestamp next_try(const FlowSettings& settings) const noexcept;
  /// Returns how often it has gone down, or a probe has found it still so.
  [[nodiscard]] std::uint64_t outages() const noexcept { return outages_; }
  /// Returns whether new events go one at a time. The probe of an endpoint that can't be reached has it to itself.
  [[nodiscard]] bool is_probed() const noexcept { return probes_ != Probes::none; }
  [[nodiscard]] bool is_unreachable() const noexcept { return probes_ == Probes::of_unreachable; }
  [[nodiscard]] bool has_failed_last() const noexcept { return streak_ > 0 || down_since_; }
  [[nodiscard]] std::optional<Timestamp> delivered_at() const noexcept;
  /// Adds those that are lowered.
  void add_limits(const std::string& endpoint, std::vector<EndpointLimit>& limits) const;
  /// Returns whether it holds nothing back, and has nothing to show.
  [[nodiscard]] bool is_calm() const noexcept;

  // The run of failures, which relays share through the store.

  [[nodiscard]] const std::optional<FailureRun>& run() const noexcept { return run_; }
  /// Returns whether the run is more than a stray error.
  [[nodiscard]] bool is_run_lasting() const noexcept { return run_ && (run_->is_failing || has_failed_retry_); }
  [[nodiscard]] bool is_run_noted() const noexcept { return is_run_noted_; }
  /// Returns whether an event has arrived since that run began, or no failed one was left.
  [[nodiscard]] bool has_outlived(const FailureRun& run) const noexcept;
  /// Returns whether a probe is overdue, so that no event may be left for one.
  [[nodiscard]] bool lacks_probe(Timestamp now) const noexcept;
  void adopt(const FailureRun& noted) noexcept;
  /// Ends the run without a delivery of this relay. `emptied_at` is set if that is because no failed event is left.
  void end_run(std::optional<Timestamp> emptied_at) noexcept;

 private:
  /// Says why new events go one at a time.
  enum class Probes : std::uint8_t { none, of_unreachable, of_refusing, of_doubtful };
  /// What is remembered of an event whose failure may have been its own, and has cost it nothing.
  struct Refused {
    std::uint64_t at{0};
    std::uint64_t outages{0};
    unsigned repeats{0};
    unsigned failures{0};
    unsigned patience{flow_constants::kProbesOfEvent};  ///< At so many failures it steps back.
    bool steps_back{false};
    Timestamp not_before{};
  };
  /// A time in which events found the endpoint unavailable, and none that was sent since has had an answer.
  struct Gap {
    Moment begun{};
    std::size_t load{0};  ///< It is 0 unless the load was being raised then.
    Duration length{0};   ///< From the beginning of its first delivery.
    Timestamp ended{};
  };

  void note_delivery(const Event& event, const Try& tried, Moment now, const FlowSettings& settings);
  void note_failure(const Event& event, const Outcome& outcome, const Try& tried, Moment now,
                    const FlowSettings& settings, std::optional<FailureWeight> weight);
  [[nodiscard]] bool remember(const Event& event, const Outcome& outcome, Moment now, bool is_slow);
  [[nodiscard]] FailureWeight weigh(const Event& event, const Outcome& outcome, const FlowSettings& settings) const;
  [[nodiscard]] bool has_witness(const Event& event, const Outcome& outcome, const FlowSettings& settings) const;
  void count_doubt(const Event& event, const Outcome& outcome, const Try& tried, Moment now,
                   const FlowSettings& settings);
  void extend_run(const Event& event, const Outcome& outcome, FailureWeight weight, Timestamp now) noexcept;
  void go_down(Timestamp now) noexcept;
  void begin_pause(Probes probes, const Outcome& outcome, const Try& tried, Moment now, const FlowSettings& settings);
  void end_pause() noexcept;
  [[nodiscard]] Timestamp round_time() const noexcept { return std::max(next_round_, retry_after_end_); }
  [[nodiscard]] bool holds_retries(const FlowSettings& settings) const noexcept;

  [[nodiscard]] bool has_queued(const Try& tried, const FlowSettings& settings) const noexcept;
  [[nodiscard]] double highest_rate(const Try& tried) const noexcept;
  void note_overload(unsigned repeats, const Try& tried, Moment now) noexcept;
  [[nodiscard]] double recent_deliveries(Timestamp now) const noexcept;
  void cut_concurrency(std::size_t load, const char* reason, Moment now) noexcept;
  void raise_limits(const Try& tried, Timestamp now) noexcept;
  void open_gap(const Try& tried, Moment now) noexcept;
  void close_gap(bool shows_outage, const Try& tried, Moment now) noexcept;
  [[nodiscard]] bool has_just_recovered(Timestamp now) const noexcept;

  static constexpr double kNoLimit = std::numeric_limits<double>::infinity();

  // The last deliveries.
  Moment delivered_{};
  double deliveries_{0};      ///< Each has faded by e for each second before the last.
  Timestamp latest_begun_{};  ///< Of all that have arrived, the last began then.
  Duration fastest_{Duration::max()};
  Duration unqueued_{Duration::max()};  ///< The quickest delivery since nothing was under way.

  // The failures since then. One beside which another event has arrived is not counted.
  std::size_t streak_{0};
  std::size_t doubts_{0};  ///< Those in a row that found it unavailable, although that may be for the event alone.
  std::size_t timeouts_{0};
  Timestamp streak_since_{};
  Timestamp failed_at_{};
  Timestamp next_round_{};
  std::size_t room_for_retries_{0};
  std::unordered_map<std::int64_t, Refused> refused_;  ///< The key is the event's id.
  std::uint64_t refused_arrived_at_{0};                ///< One of those was last delivered then.
  std::optional<FailureRun> run_;
  std::array<std::optional<std::int64_t>, 2> first_failed_{};  ///< The run's first different events.
  bool has_failed_retry_{false};
  bool is_run_noted_{false};
  Timestamp emptied_at_{};

  // Pauses and probes.
  std::optional<Timestamp> down_since_;
  std::uint64_t outages_{0};
  Probes probes_{Probes::none};
  Duration pause_{0};
  Timestamp pause_end_{};
  std::uint64_t paused_at_{0};  ///< What began before this number says nothing new.
  std::size_t doubts_for_pause_{0};
  Timestamp retry_after_end_{};
  Timestamp probe_until_{};  ///< The probe under way keeps other events out, but not for ever.
  std::optional<Timestamp> idle_since_;
  std::size_t ramp_{kUnlimited};
  std::uint64_t ramped_at_{0};

  // The limits.
  double rate_{kNoLimit};
  std::uint64_t rate_cut_at_{0};
  Timestamp next_begin_{};
  double concurrency_{kNoLimit};
  std::uint64_t concurrency_cut_at_{0};
  const char* concurrency_reason_{""};
  Timestamp level_until_{};  ///< The concurrency does not rise before then.
  std::size_t slots_{kUnlimited};
  std::size_t slow_start_{kUnlimited};
  Timestamp slow_start_until_{};  ///< A request that hangs keeps others out no longer.
  std::optional<Gap> gap_;
  Gap last_gap_;
};

}  // namespace waybill
