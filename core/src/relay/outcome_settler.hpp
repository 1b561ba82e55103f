#pragma once
// Turns the outcomes of deliveries into settlements, which are the changes to be recorded in the store: success, a
// retry, a dead event, or a release. The route's "gate" is its flow control and rate limit (gate_state.hpp).

#include "relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Collects the settlements that have yet to be recorded in the store.
struct PendingSettlements {
  /// What metrics and logs need to know about the event of one settlement.
  struct EventInfo {
    std::size_t route_index;  ///< The index of the event's route, or SIZE_MAX if release() has added it.
    std::string event_type;
    bool is_superseded{false};  ///< Its id and token have gone to another event, so it must not be recorded.
    bool is_too_old{false};     ///< The event is cancelled because of Route::max_age, and does not count as dead.
    std::string event_no{};     ///< It is set only if the settlement makes the event dead, for the log.
  };
  std::vector<Settlement> settlements{};
  std::vector<EventInfo> event_infos{};  ///< There is one for each settlement.
  StepResult counts{};                   ///< Only delivered, retried, rejected and released are set.
  /// If set, it is called with events that took about equally long, their outcomes, when they ended, and that length.
  std::function<void(std::span<const Event>, std::span<const Outcome>, Timestamp, Duration)> observer{};

  void add(Settlement settlement, std::size_t route, const std::string& event_type);
  /// Releases the event without an attempt.
  void release(const Event& event);
};

/// Returns whether events of this type are never cancelled automatically.
[[nodiscard]] bool is_critical(const RelayOptions& options, std::string_view event_type);
/// Returns whether a dead event of this type is cancelled. The route may be nullptr.
[[nodiscard]] bool cancels_dead_event(const RelayOptions& options, const Route* route, std::string_view event_type);

/// Decides what each outcome of one route means for its event, and reports it to metrics and the log.
/// Thread-compatible.
///
///  - `delivered`: the event has succeeded.
///  - `rejected`: the event is dead at once.
///  - `retry`: the event is due again after its retry delay, or is dead if that was its last attempt. The flow control
///    says whether the failure costs an attempt (FlowControl::attempts_to_charge()).
///  - `unavailable` after a 502 or a timeout: it is treated as `retry`, unless the endpoint is down.
///  - any other `unavailable`, such as a 429 or a refused connection, and `not_attempted`: the event goes back to the
///    store and loses no attempt.
///
/// This happens in the relay's step, and not when the delivery ends. By then the requests that ran at the same time
/// have often shown whether the endpoint is down. The top of flow_control.hpp follows a 429 from start to end.
class OutcomeSettler {
 public:
  struct Dependencies {
    const RelayOptions& options;
    const std::function<double()>& random;
    ITelemetry& telemetry;
    const LogSink& log;
  };

  /// The route, and what `setting` refers to, must outlive it. `place` is the route's index.
  OutcomeSettler(const Route& route, std::size_t place, Dependencies setting)
      : route_(route), route_index_(place), dependencies_(setting) {}

  /// Reports the outcomes to the gate, and adds one settlement for each event to `done`. `zero` is the store's time
  /// when the window's stopwatch showed 0.
  void settle_outcomes(EndedEvents& ended, Timestamp zero, PendingSettlements& done);

 private:
  struct AttemptContext {
    Timestamp now;
    Duration duration;
    const EndpointLimits* endpoint_limits;  ///< These are the limits of its claim, or nullptr.
    bool was_failing_at_claim;              ///< The destination was known to be failing when the event was claimed.
  };

  /// Adds the settlement for one event to `done`.
  void add_settlement(const AttemptContext& attempted, const Event& event, const Outcome& outcome,
                      PendingSettlements& done);
  /// Passes the outcomes to the gate, and returns what has changed there. It may turn an `unavailable` into `retry`.
  [[nodiscard]] Gate::Report report_to_gate(EndedEvents& ended, Timestamp now) const;
  [[nodiscard]] std::int32_t attempts_to_charge(const AttemptContext& attempted, const Event& event,
                                                const Outcome& outcome) const;
  /// Settles an event whose outcome is `unavailable` or `not_attempted`.
  void settle_unsent_or_refused(const AttemptContext& attempted, const Event& event, const Outcome& outcome,
                                PendingSettlements& done);
  /// Settles an event that has failed without losing an attempt, as after a 429.
  void settle_without_attempt(const AttemptContext& attempted, const Event& event, const Outcome& outcome,
                              PendingSettlements& done);
  void report_metrics(const EndedEvents& ended, Timestamp zero) const;
  void log_report(const Gate::Report& report, Timestamp now);
  void log(LogLevel level, const std::string& line) const;

  const Route& route_;
  std::size_t route_index_;
  Dependencies dependencies_;
  std::optional<Timestamp> outage_warned_at_;  ///< When the log last warned of an outage.
  ConsecutiveDeadLetters consecutive_dead_;
};

}  // namespace waybill
