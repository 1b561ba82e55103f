#pragma once
// Turns a route's outcomes into settlements. The flow control says what a failure costs.

#include "relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Collects what has to be recorded in the store.
struct Outcomes {
  struct Origin {
    std::size_t route;
    std::string event_type;
    bool is_superseded{false};  ///< Its id and token have gone to another event, so it must not be recorded.
    bool is_too_old{false};     ///< The event is cancelled because of Route::max_age, and does not count as dead.
    std::string event_no{};     ///< It is set only if the settlement makes the event dead, for the log.
  };
  std::vector<Settlement> settlements{};
  std::vector<Origin> origins{};  ///< There is one for each settlement.
  StepResult counts{};            ///< Only delivered, retried, rejected and released are set.
  /// If set, it is called with events that took about equally long, their outcomes, when they ended, and that length.
  std::function<void(std::span<const Event>, std::span<const Outcome>, Timestamp, Duration)> observer{};

  void add(Settlement settlement, std::size_t route, const std::string& event_type);
  /// Releases the event without an attempt.
  void release(const Event& event);
};

/// Returns the constants of the flow control that these options choose. `holds_retries` is the store's trait.
[[nodiscard]] Probing probing_of(const RelayOptions& options, const RetryPolicy& policy, bool holds_retries);

/// Returns whether events of this type are never cancelled automatically.
[[nodiscard]] bool is_critical(const RelayOptions& options, std::string_view event_type);
/// Returns whether a dead event of this type is cancelled. The route may be nullptr.
[[nodiscard]] bool cancels_dead(const RelayOptions& options, const Route* route, std::string_view event_type);

/// Thread-compatible.
class Judge {
 public:
  struct Setting {
    const RelayOptions& options;
    const std::function<double()>& random;
    ITelemetry& telemetry;
    const LogSink& log;
    bool holds_retries;  ///< See StoreTraits.
  };

  /// The route, and what the setting refers to, must outlive it. `place` is the route's index.
  Judge(const Route& route, std::size_t place, Setting setting)
      : route_(route),
        place_(place),
        setting_(setting),
        probing_(probing_of(setting.options, route.retry, setting.holds_retries)) {
    if (route.transport) route.gate->set_probing(probing_);
  }

  /// Tells the gate, and adds one settlement for each event. `zero` is the store's time when the window's stopwatch
  /// showed 0.
  void judge(EndedEvents& ended, Timestamp zero, Outcomes& done);

 private:
  struct Attempted {
    Timestamp now;
    Duration took;
    const EndpointLimits* limits;  ///< These are the limits of its claim, or nullptr.
    bool may_wait;                 ///< See ClaimTerms.
  };

  void keep(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  [[nodiscard]] Gate::Report report(EndedEvents& ended, Timestamp now) const;
  [[nodiscard]] std::int32_t attempts_for(const Attempted& attempted, const Event& event, const Outcome& outcome) const;
  void give_back(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  void keep_uncharged(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  void measure(const EndedEvents& ended, Timestamp zero) const;
  void log_report(const Gate::Report& report, Timestamp now);
  void log(LogLevel level, const std::string& line) const;

  const Route& route_;
  std::size_t place_;
  Setting setting_;
  Probing probing_;
  std::optional<Timestamp> warned_at_;  ///< Of the outage that still lasts.
  ConsecutiveDeadLetters deaths_;
};

}  // namespace waybill
