#pragma once
// The pauses of a destination in trouble, and a circuit breaker for programs that deliver by themselves. The relay has
// a flow control instead: see docs/concepts/retries.md.

#include <array>
#include <cstddef>
#include <limits>
#include <optional>
#include <string_view>

#include "waybill/destination_condition.hpp"
#include "waybill/time.hpp"

namespace waybill {

struct BreakerOptions {
  Duration first_pause{std::chrono::seconds{1}};  ///< after the first failure; doubles with each failed probe
  Duration max_pause{std::chrono::seconds{30}};
  bool always_doubles{false};  ///< The pauses of an outage double despite Probing::in_proportion. parse() sets this.

  /// `1s,30s`: first and longest pause. Throws ConfigError.
  [[nodiscard]] static BreakerOptions parse(std::string_view text);
};

/// Says what a Breaker holds back, beyond the events of a destination that is down. A relay derives it from its
/// options.
struct Probing {
  bool while_failing{false};  ///< Events that have failed wait then, and a few at a time are sent as probes.
  bool while_suspect{false};  ///< The same holds from the first failure on.
  bool trickles{false};       ///< For a Breaker alone: after 16 failures, three events a second go at most.
  bool in_proportion{false};  ///< While it is down, a pause is a fifth of the outage so far, and does not double.
};

/// Says how much a failure speaks against the destination.
enum class FailureWeight : std::uint8_t {
  none,   ///< The event keeps failing while others arrive.
  light,  ///< It has failed before while others arrived, so it makes the destination suspect, but never failing.
  full,
};

/// Describes the failures since a destination's last delivery. Relays share it through the store.
struct FailureRun {
  Timestamp since{};
  /// Pauses grow from this time. Then the destination went down, or an event joined the run before it was failing.
  Timestamp joined{};
  bool is_failing{false};
  /// Probes have failed in so many hours since the last event joined. They are counted one by one, so that a step of
  /// the clock or a stop of all relays adds one at most.
  std::uint32_t hours{0};
  Timestamp hour_began{};

  /// Adds what another relay knows of the same run.
  void merge(const FailureRun& other) noexcept;
  bool operator==(const FailureRun&) const = default;
};

/// Applies kDestinationTransitions to one destination or endpoint, and says how many events may go to it.
///
/// Closed: deliver. Open: leave the route's events alone until the pause is over. Then one probe decides, and after it
/// twice as many events go each time, so that a destination that has just come back is not run over.
/// Thread-compatible.
class Breaker {
 public:
  enum class State { closed, open, probing };
  static constexpr std::size_t kAll = std::numeric_limits<std::size_t>::max();

  explicit Breaker(BreakerOptions options = {}) : options_(options) {}

  /// Open turns into probing when the pause is over.
  [[nodiscard]] State state(Timestamp now) const noexcept;
  /// How many events may go at once: none while open, one to probe, more and more after an outage, else kAll.
  [[nodiscard]] std::size_t allowance(Timestamp now) const noexcept;
  /// When the next probe may run; only meaningful while open.
  [[nodiscard]] Timestamp probe_time() const noexcept { return open_until_; }

  void succeeded() noexcept;
  /// `wish`: the destination's own idea of the pause (Retry-After); the longer one counts, at most a day.
  void unavailable(Timestamp now, Duration wish = Duration{0}) noexcept;
  /// A further wish in the same outage: the pause lasts at least so long from now, and does not double.
  void prolong(Timestamp now, Duration wish) noexcept;
  /// The next probe may run now, whatever the destination has wished.
  void end_pause(Timestamp now) noexcept;

  struct Failure {
    std::int64_t event_id{0};
    FailureWeight weight{FailureWeight::full};
    bool is_retry{false};     ///< The event has failed before.
    bool is_rejected{false};  ///< It will not come again.
  };
  [[nodiscard]] DestinationCondition condition() const noexcept { return condition_; }
  void failed(const Failure& failure, Timestamp now) noexcept;
  /// Ends the run of failures. Only succeeded() ends the condition `down`, since this event may have left before that.
  void delivered(Timestamp now, Probing probing) noexcept;
  void emptied() noexcept;
  /// As unavailable(). If the event that was refused may be the cause, other events wait only for the first pause.
  void refused(Timestamp now, Duration wish, Probing probing, bool in_doubt) noexcept;
  /// Counts an event that is about to be sent against the two limits below.
  void sending(bool is_retry, Timestamp now, Probing probing) noexcept;
  /// Gives the trickle back the place of an event that was not sent after all.
  void not_sent() noexcept;

  /// As allowance(), with the trickle.
  [[nodiscard]] std::size_t most_events(Timestamp now, Probing probing) const noexcept;
  /// Returns how many of those may be events that have failed before.
  [[nodiscard]] std::size_t most_retries(Timestamp now, Probing probing) const noexcept;
  /// Returns when most_events() rises from 0, or nullopt if it is not 0.
  [[nodiscard]] std::optional<Timestamp> next_event(Timestamp now, Probing probing) const noexcept;
  /// Returns when the next round of probes begins, or nullopt if retries wait for none.
  [[nodiscard]] std::optional<Timestamp> next_round(Timestamp now, Probing probing) const noexcept;
  /// Returns a fifth of the trouble so far, within the pauses of the options.
  [[nodiscard]] Duration proportional_pause(Timestamp now) const noexcept;
  /// Returns whether it is down by a refusal that may have been meant for one event alone.
  [[nodiscard]] bool is_in_doubt() const noexcept { return is_down() && in_doubt_; }

  [[nodiscard]] std::optional<Timestamp> delivered_at() const noexcept { return delivered_at_; }
  /// It outlasts the condition `down`.
  [[nodiscard]] const std::optional<FailureRun>& run() const noexcept { return run_; }
  /// Returns whether the run is more than a stray error, so that other relays should know of it.
  [[nodiscard]] bool is_run_lasting() const noexcept { return run_ && (run_->is_failing || has_failed_retry_); }
  /// Returns whether a probe is overdue, so that no event may be left for one.
  [[nodiscard]] bool lacks_probe(Timestamp now) const noexcept;
  /// Goes on with a run that another relay, or an earlier one, has recorded.
  void adopt(const FailureRun& run) noexcept;

 private:
  void signal(DestinationSignal signal) noexcept;
  void follow_run() noexcept;
  void forget_delivery_after(Timestamp now) noexcept;
  void end_run(DestinationSignal cause) noexcept;
  void rest_from_probes(Timestamp now) noexcept;
  [[nodiscard]] bool is_down() const noexcept { return condition_ == DestinationCondition::down; }
  [[nodiscard]] bool holds_retries(Probing probing) const noexcept;
  [[nodiscard]] bool is_trickling(Probing probing) const noexcept;

  BreakerOptions options_;
  DestinationCondition condition_{DestinationCondition::up};
  std::size_t ramp_{kAll};  ///< how many may go at once while it is not down
  Duration pause_{0};
  Timestamp open_until_{};
  Timestamp down_since_{};
  bool in_doubt_{false};
  std::optional<Timestamp> delivered_at_;
  // These describe the run of failures.
  std::optional<FailureRun> run_;
  std::array<std::optional<std::int64_t>, 2> suspects_{};  ///< The first different events that have failed.
  std::size_t failures_{0};
  bool has_failed_retry_{false};
  Timestamp failed_at_{};
  // These pace the probes and the trickle.
  Timestamp round_began_{};
  Timestamp next_round_{};
  std::size_t probes_left_{0};
  Timestamp trickled_until_{};  ///< The trickle has used up its places until then.
};

}  // namespace waybill
