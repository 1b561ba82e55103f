#pragma once
// The relay's loop body: recover, settle and claim, deliver. No thread, no clock, no sleep, no randomness of its own.
// Claimed events pass through a window for each route; see docs/contributing/architecture.md.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_map>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/gate.hpp"
#include "waybill/retry_policy.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/transport.hpp"

namespace waybill {

class OutageWatch;  // outage.hpp

/// Where matching events go.
struct Route {
  RoutePattern pattern;
  std::string name;                                      ///< for logs and metrics: pattern and redacted URL
  std::unique_ptr<ITransport> transport;                 ///< empty: another relay's route; its events are left alone
  RetryPolicy retry{};                                   ///< by default as the store's rules say
  std::shared_ptr<Gate> gate{std::make_shared<Gate>()};  ///< flow control and rate; one for all workers of the route
  std::optional<Duration> budget{};  ///< for a delivery or batch; by default and at most the `delivery_budget`
  bool cancel_dead{false};           ///< dead events are cancelled, whatever their type, but for critical ones
  std::string advice{};              ///< ends the warning of dead events: what an operator can do
  /// How long the transport lets one try take. Without a `budget`, a batch gets the time for every try that it begins,
  /// even beyond the lease: the caller must then extend the leases of in_flight(), as RelayRunner does. 0: not known.
  Duration timeout{0};
  /// An event that is older when it is claimed is cancelled instead of delivered, unless its type is `critical`. See
  /// docs/concepts/retries.md for how its age is counted. By default no event expires.
  std::optional<Duration> max_age{};
  std::optional<Duration> pause_after{};  ///< A destination that is down for so long is paused. By default it never is.
};

struct RelayOptions {
  /// `routes` and `probe` are filled in by the relay; a `max_bytes` of 0 means 4 MiB here. The store's rules apply to
  /// `ordering`, `dead_head` and `limit`, as they do to the flags of `waybill relay`.
  ClaimRequest claim{.owner = {}, .ordering = Ordering::aggregate, .routes = {}};
  Duration recovery_interval{std::chrono::seconds{1}};  ///< how often expired leases are looked for
  std::size_t recovery_limit{100};                      ///< expired leases handled at a time
  Duration delivery_budget{std::chrono::seconds{20}};   ///< must be shorter than the lease
  std::vector<std::string> cancel_dead;                 ///< event-type globs: dead events are cancelled
  std::vector<std::string> critical;  ///< event-type globs: never cancelled automatically, whatever cancel_dead says
  std::function<void()> on_claim{};   ///< called when a claim has brought events, once they are in in_flight()
  std::function<Partitions()> partitions{};  ///< asked before each claim; empty: all
  /// Time since any moment, for deliveries that can't ask the store. Must be thread-safe.
  std::function<Duration()> stopwatch{};
  /// Gets a line for each claim and each outcome. Must be thread-safe.
  std::function<void(std::string_view)> debug{};
  /// Above 0, a batch is a second's work, from so many events up to `claim.limit`.
  std::size_t smallest_batch{0};

  /// With it, a relay whose one transport has a window_sender() delivers beside its steps, and not within them. A step
  /// calls it when the window has work again: call Relay::deliver() then, until that returns false. It needs
  /// `stopwatch` and `on_outcomes`.
  std::function<void()> on_work{};
  /// Relay::deliver() calls it when Relay::step_due_in() has become shorter. Must be quick, and must not throw.
  std::function<void()> on_outcomes{};
  /// With `on_work`, the window holds two batches, and any transport delivers beside the steps.
  bool overlap{false};
  /// Outcomes wait so long at most for others to share their commit, and a tenth of it if events may wait for them.
  Duration record_within{std::chrono::milliseconds{250}};
  /// While it returns false, nothing is claimed and no delivery begins. Must be quick and thread-safe.
  std::function<bool()> may_deliver{};
  /// An event is dead at once if Outcome::is_unreadable, because no other version of the program runs beside this one.
  bool rejects_unreadable{false};
  /// The caller has applied the store's rules to these options and to the routes, so the relay does not read them.
  bool has_rules_applied{false};
  /// The watch that several workers share, whose look() their caller makes. Without it, each step looks with its own.
  std::shared_ptr<OutageWatch> outages{};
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
  bool limited{false};                ///< work is left that must wait for next_due: for a rate, a ramp or a lock
  std::optional<Timestamp> next_due;  ///< when something will be due or a probe may run
  std::string finished;               ///< a destination is gone for good: stop, and say this
  bool at_rest{false};  ///< time alone brings no work, but for next_due: no step is needed until the store has news
  std::optional<Duration> rescan_in{};  ///< as in ClaimResult: step again after so long, news or not
  std::size_t locked{0};     ///< outcomes that wait for rows that others have locked; a step at next_due tries again
  std::size_t under_way{0};  ///< events in a window that delivers beside the steps; see Relay::step_due_in()
  std::size_t expired{0};    ///< events that were cancelled because of Route::max_age
};

/// Thread-confined, but for deliver(). The repository must outlive it.
class Relay {
 public:
  /// `random` gives numbers in [0, 1) for jitter. It reads the store's rules. Throws StorageError, and ConfigError for
  /// options that contradict each other.
  Relay(IEventRepository& repository, std::vector<Route> routes, RelayOptions options, std::function<double()> random,
        ITelemetry& telemetry, LogSink log = {});
  ~Relay();
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

  /// One round. On a StorageError everything delivered is kept and settled by the next step.
  [[nodiscard]] StepResult step();
  /// Settles what was delivered and gives back what was claimed and not delivered; claims nothing. No attempt counted.
  /// It waits for rows that others have locked only after all the rest is settled. Call it again while `under_way`.
  /// A write-once connection can't wait for a row, so also call it again, for as long as you will wait, while `locked`.
  StepResult finish();
  /// For RelayOptions::on_work: fills the free slots, and waits up to `wait` for outcomes. Returns false once nothing
  /// is under way or waits. It never uses the store. One thread at a time may call it, beside any other method.
  [[nodiscard]] bool deliver(Duration wait);
  /// Returns in how long the window needs a step, whatever the store does; nullopt: not before `on_outcomes`.
  [[nodiscard]] std::optional<Duration> step_due_in();
  /// For a drain: the next steps look wherever an event may have been overlooked, and say `more` until they have. It
  /// also ends the routes' rests.
  void look_everywhere() noexcept;

  [[nodiscard]] InFlight& in_flight() noexcept;
  [[nodiscard]] const std::vector<Route>& routes() const noexcept;
  /// Returns the options with the rules applied.
  [[nodiscard]] const RelayOptions& options() const noexcept;
  /// True when nothing claimed or delivered waits to be settled.
  [[nodiscard]] bool settled() const noexcept;
  /// No further event is begun, not even of the running step's batch; the rest is released. Thread-safe.
  void request_stop() noexcept;
  /// As request_stop(), and asks the transports to end what they have begun: is_delivery_interrupted(). Thread-safe.
  void interrupt() noexcept;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
