#pragma once
// The relay's loop body: recover, settle and claim, deliver. No thread, no clock, no sleep, no randomness of its own.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "waybill/death_runs.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/retry_policy.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/transport.hpp"

namespace waybill {

class Rounds;

/// Where matching events go.
struct Route {
  RoutePattern pattern;
  std::string name;                       ///< for logs and metrics: pattern and redacted URL
  std::unique_ptr<ITransport> transport;  ///< empty: another relay's route; its events are left alone
  RetryPolicy retry{};
  std::shared_ptr<Gate> gate{std::make_shared<Gate>()};  ///< breaker and rate; one for all workers of the route
  std::optional<Duration> budget{};  ///< for one batch; by default RelayOptions::delivery_budget, and never longer
  bool cancel_dead{false};           ///< dead events are cancelled, whatever their type, but for critical ones
  std::string advice{};              ///< ends the warning of a run of dead events: what an operator can do
};

struct RelayOptions {
  ClaimRequest claim;  ///< `routes` and `probe` are filled in by the relay; a `max_bytes` of 0 means 4 MiB here
  Duration recovery_interval{std::chrono::seconds{1}};  ///< how often expired leases are looked for
  std::size_t recovery_limit{100};                      ///< expired leases handled at a time
  Duration delivery_budget{std::chrono::seconds{20}};   ///< must be shorter than the lease
  std::vector<std::string> cancel_dead;                 ///< event-type globs: dead events are cancelled
  std::vector<std::string> critical;  ///< event-type globs: never cancelled automatically, whatever cancel_dead says
  std::function<void()> on_claim{};   ///< called when a claim has brought events, once they are in in_flight()
};

/// Tokens between claim and settle, for the heartbeat. Thread-safe.
class InFlight {
 public:
  void add(std::span<const Event> events);
  void remove(std::span<const Settlement> settlements);
  [[nodiscard]] std::vector<Token> tokens() const;
  [[nodiscard]] std::size_t size() const;

 private:
  mutable std::mutex mutex_;
  std::unordered_map<std::int64_t, Token> tokens_;
};

/// What one step did.
struct StepResult {
  std::size_t claimed{0};
  std::size_t delivered{0};
  std::size_t retried{0};             ///< failed, to be tried again (or dead when the budget is used up)
  std::size_t rejected{0};            ///< permanent
  std::size_t released{0};            ///< unavailable or not attempted
  std::size_t dead{0};                ///< of retried, rejected and recovered: now dead
  std::size_t settled{0};             ///< outcomes recorded, or too late to be
  std::size_t fenced{0};              ///< those that came too late
  std::size_t recovered{0};           ///< expired leases taken back
  bool more{false};                   ///< step again at once
  bool looked{true};                  ///< false: every route was shut, so nothing was looked for
  bool limited{false};                ///< a route that is up takes no more before next_due: its rate, or a ramp
  std::optional<Timestamp> next_due;  ///< when something will be due or a probe may run
  std::string finished;               ///< a destination is gone for good: stop, and say this
  bool at_rest{false};  ///< time alone brings no work, but for next_due: no step is needed until the store has news
};

/// Thread-confined. The repository must outlive it.
class Relay {
 public:
  /// `random` gives numbers in [0, 1) for jitter. Throws ConfigError for options that contradict each other.
  Relay(IEventRepository& repository, std::vector<Route> routes, RelayOptions options, std::function<double()> random,
        ITelemetry& telemetry, LogSink log = {});

  /// One round. On a StorageError everything delivered is kept and settled by the next step.
  [[nodiscard]] StepResult step();
  /// Settles what was delivered and gives back what was claimed and not delivered; claims nothing. No attempt counted.
  StepResult finish();

  [[nodiscard]] InFlight& in_flight() noexcept { return in_flight_; }
  [[nodiscard]] const std::vector<Route>& routes() const noexcept { return routes_; }
  /// True when nothing claimed or delivered waits to be settled.
  [[nodiscard]] bool settled() const noexcept { return outcomes_.empty(); }
  /// Stops the delivery of further routes' batches within the running step; the rest is released. Thread-safe.
  void request_stop() noexcept { stop_.store(true, std::memory_order_relaxed); }

 private:
  using Passes = std::vector<Gate::Pass>;  ///< by route
  /// A batch that was given to its route.
  struct Attempted {
    std::size_t route;
    Timestamp now;
    Duration took;
    const EndpointLimits* limits;  ///< of its claim; may be none
  };
  struct Origin {
    std::size_t route;
    std::string event_type;
  };

  /// The store's time; while the store does not answer, the last it said: an outcome must not be lost for want of it.
  [[nodiscard]] Timestamp last_known_time() noexcept;
  /// Not below 0, whatever the clock does.
  [[nodiscard]] Duration since(Timestamp time) noexcept;
  [[nodiscard]] Passes narrow(ClaimRequest& request, Timestamp now);
  void say_when(StepResult& result, Timestamp now);
  void recover(Timestamp now, StepResult& result);
  [[nodiscard]] std::vector<Event> settle_and_claim(const ClaimRequest& request, StepResult& result);
  void account(std::span<const SettleStatus> statuses, StepResult& result);
  [[nodiscard]] std::vector<std::vector<Event>> split(std::vector<Event> claimed, StepResult& result);
  void deliver(std::vector<Event> claimed, Passes& passes, StepResult& result);
  /// Returns Rounds::shut_out().
  [[nodiscard]] std::size_t deliver_route(std::size_t route, std::span<const Event> events, Gate::Pass& pass,
                                          Duration budget, StepResult& result);
  void go_through(Rounds& rounds, std::size_t at, Timestamp started, Duration budget);
  void adapt_claims(const StepResult& result, std::size_t shut_out);
  void keep(const Attempted& attempted, const Event& event, const Outcome& outcome, StepResult& result);
  void release(const Event& event, StepResult& result);
  void push_outcome(Settlement settlement, std::size_t route, const std::string& event_type);
  void measure(const Route& route, std::span<const Event> events, std::span<const Outcome> outcomes,
               Timestamp now) const;
  [[nodiscard]] std::string_view name_of(std::size_t route) const;
  void tell(const Route& route, const Gate::Report& report) const;
  [[nodiscard]] bool cancels_dead(std::string_view event_type, std::size_t route) const;
  [[nodiscard]] std::vector<Outcome> attempt(std::size_t at, std::span<const Event> events, Timestamp started,
                                             Duration budget);
  [[nodiscard]] std::optional<std::vector<Outcome>> offer(Route& route, std::span<const Event> events,
                                                          Duration budget) const;
  void log(LogLevel level, const std::string& line) const;

  IEventRepository& repository_;
  std::vector<Route> routes_;
  std::vector<bool> one_by_one_;   ///< by route: whether a batch has made its transport throw
  std::vector<DeathRuns> deaths_;  ///< by route
  RelayOptions options_;
  double credit_;  ///< a claim takes no more events than this: see adapt_claims()
  std::function<double()> random_;
  ITelemetry& telemetry_;
  LogSink log_;
  InFlight in_flight_;
  std::vector<Settlement> outcomes_;  ///< delivered or failed, not settled yet
  std::vector<Origin> origins_;       ///< of each of them
  std::optional<Timestamp> next_recovery_;
  Timestamp last_time_{};
  std::size_t turn_{0};  ///< which route's batch goes first
  std::atomic<bool> stop_{false};
};

}  // namespace waybill
