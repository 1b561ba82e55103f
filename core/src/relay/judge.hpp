#pragma once
// Turns a route's outcomes into settlements. It alone decides who pays for a failure.

#include "relay/blame.hpp"
#include "relay/charges.hpp"
#include "relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Collects what has to be recorded in the store.
struct Outcomes {
  struct Origin {
    std::size_t route;
    std::string event_type;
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
  /// showed 0. The events of a `batch` all take as long as it does. Returns the longest time that one of them took.
  Duration judge(EndedEvents& ended, Timestamp zero, bool is_batch, Outcomes& done);

 private:
  struct Attempted {
    Timestamp now;
    Duration took;
    const EndpointLimits* limits;  ///< These are the limits of its claim, or nullptr.
    bool may_wait;                 ///< See ClaimTerms.
  };

  void keep(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  [[nodiscard]] std::vector<FailureWeight> weigh(EndedEvents& ended) const;
  [[nodiscard]] std::int32_t attempts_for(const Attempted& attempted, const Event& event, const Outcome& outcome) const;
  void give_back(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  void keep_uncharged(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  void measure(const EndedEvents& ended, Timestamp zero, bool is_batch) const;
  void log_report(const Gate::Report& report) const;
  void log(LogLevel level, const std::string& line) const;

  const Route& route_;
  std::size_t place_;
  Setting setting_;
  Probing probing_;
  Charges charges_{route_.retry, probing_};
  ConsecutiveDeadLetters deaths_;
};

}  // namespace waybill
