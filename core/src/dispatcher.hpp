#pragma once
// The delivering half of a relay: it takes claimed events to their routes, and says what is to be recorded of them.

#include "waybill/relay.hpp"

namespace waybill {

class BatchScheduler;

/// The reason of the attempt that Dispatcher::expire() counts.
inline constexpr std::string_view kLeaseExpired = "lease expired";

/// What became of events, for the store.
struct Outcomes {
  struct Origin {
    std::size_t route;
    std::string event_type;
  };
  std::vector<Settlement> settlements{};
  std::vector<Origin> origins{};  ///< of each of them
  /// Freeing them takes the lock of the allocator that the store is using: the caller says when.
  std::vector<std::vector<Event>> events{};
  StepResult counts{};  ///< delivered, retried, rejected and released
  /// If set, it is shown the events of each route with their outcomes, when their batch ended and how long it took.
  std::function<void(std::span<const Event>, std::span<const Outcome>, Timestamp, Duration)> observer{};

  void add(Settlement settlement, std::size_t route, const std::string& event_type);
};

/// Knows no store. Thread-compatible; request_stop(), and what is const, may be called beside deliver().
class Dispatcher {
 public:
  using Passes = std::vector<Gate::Pass>;    ///< by route
  using Clock = std::function<Timestamp()>;  ///< the store's time

  /// Throws ConfigError for options that contradict each other.
  Dispatcher(std::vector<Route> routes, RelayOptions options, std::function<double()> random, ITelemetry& telemetry,
             LogSink log);

  /// Narrows a claim to the routes that take events now, and to as many as one of them takes.
  [[nodiscard]] Passes admit(ClaimRequest& request, Timestamp now);
  /// Whether a route that these were given for has gone down or was paused.
  [[nodiscard]] bool is_any_blocked(const Passes& passes) const;
  /// One settlement for each event; `done` is empty before.
  void deliver(std::vector<Event> claimed, Passes& passes, Clock clock, Outcomes& done);
  /// Gives it back untried.
  void release(const Event& event, Outcomes& done) const;
  /// Counts an attempt against an event whose lease has run out, so that one which kills its relay is dead in the end.
  /// Otherwise it is due at once, so that a crash costs one lease and no more.
  void expire(const ExpiredLease& lease, Timestamp now, Outcomes& done) const;
  /// Whether a destination is gone for good, and when one that takes nothing now may be tried again.
  void set_next_due(StepResult& result, Timestamp now) const;
  /// From now on a batch begins no further event once its gate is paused. Otherwise it finishes, as a route's does.
  void let_pause_end_batch() noexcept { pause_ends_batch_ = true; }
  void request_stop() noexcept { stop_.store(true, std::memory_order_relaxed); }

  [[nodiscard]] const std::vector<Route>& routes() const noexcept { return routes_; }
  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }
  [[nodiscard]] std::string_view name_of(std::size_t route) const;
  [[nodiscard]] bool cancels_dead(std::string_view event_type, std::size_t route) const;

 private:
  /// A batch that was given to its route.
  struct Attempted {
    std::size_t route;
    Timestamp now;
    Duration took;
    const EndpointLimits* limits;  ///< of its claim; may be none
  };

  Timestamp read_clock() { return last_time_ = clock_(); }
  /// Not below 0, whatever the clock does.
  [[nodiscard]] Duration since(Timestamp time) { return std::max(Duration{0}, read_clock() - time); }
  [[nodiscard]] std::vector<std::vector<Event>> split(std::vector<Event> claimed, Outcomes& done) const;
  /// Returns BatchScheduler::blocked().
  [[nodiscard]] std::size_t deliver_route(std::size_t route, std::span<const Event> events, Gate::Pass& pass,
                                          Duration budget, Outcomes& done);
  void run_batch(BatchScheduler& scheduler, std::size_t at, Timestamp started, Duration budget);
  void adapt_claims(const StepResult& result, std::size_t blocked);
  void keep(const Attempted& attempted, const Event& event, const Outcome& outcome, Outcomes& done);
  void measure(const Route& route, std::span<const Event> events, std::span<const Outcome> outcomes,
               Timestamp now) const;
  void log_report(const Route& route, const Gate::Report& report) const;
  [[nodiscard]] std::vector<Outcome> attempt(std::size_t at, std::span<const Event> events, Timestamp started,
                                             Duration budget);
  [[nodiscard]] std::optional<std::vector<Outcome>> offer(Route& route, std::span<const Event> events,
                                                          Duration budget) const;
  void log(LogLevel level, const std::string& line) const;

  std::vector<Route> routes_;
  std::vector<bool> one_by_one_;                ///< by route: whether a batch has made its transport throw
  std::vector<ConsecutiveDeadLetters> deaths_;  ///< by route
  RelayOptions options_;
  double credit_;  ///< a claim takes no more events than this: see adapt_claims()
  std::function<double()> random_;
  ITelemetry& telemetry_;
  LogSink log_;
  Clock clock_;  ///< of the running delivery
  Timestamp last_time_{};
  std::size_t turn_{0};  ///< which route's batch goes first
  bool pause_ends_batch_{false};
  std::atomic<bool> stop_{false};
};

}  // namespace waybill
