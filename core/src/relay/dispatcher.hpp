#pragma once
// The dispatcher stands between the store and a relay's routes: it sizes claims, puts their events into the routes'
// windows, and returns settlements.

#include <deque>

#include "relay/age_limit.hpp"
#include "relay/judge.hpp"
#include "relay/route_window.hpp"

namespace waybill {

/// A dispatcher never uses the store. Thread-compatible, but one other thread at a time may call deliver(), and any
/// may call request_stop(), interrupt() and the const methods.
class Dispatcher {
 public:
  using Passes = std::vector<Gate::Pass>;    ///< The list has one element for each route.
  using Clock = std::function<Timestamp()>;  ///< A Clock returns the store's time.

  /// Without a `store_clock` it serves a subscription: it has one route, and never delivers within take().
  /// Throws ConfigError for options that contradict each other.
  Dispatcher(std::vector<Route> routes, RelayOptions options, std::function<double()> random, ITelemetry& telemetry,
             LogSink log, Clock store_clock = {}, const StoreTraits& store = {.holds_retries = true});
  Dispatcher(const Dispatcher&) = delete;
  Dispatcher& operator=(const Dispatcher&) = delete;

  /// Narrows a claim to the routes that accept events now, and its limit to the most that one of them accepts.
  [[nodiscard]] Passes admit(ClaimRequest& request, Timestamp now);
  /// Takes at least one event. Without a window beside(), it delivers them, and adds a settlement for each to `done`,
  /// which must be empty. Otherwise it adds only releases and expiries, and returns whether to call deliver().
  [[nodiscard]] bool take(std::vector<Event> claimed, Passes passes, Timestamp now, Outcomes& done);

  /// Returns the window that delivers beside the steps, or nullptr.
  [[nodiscard]] RouteWindow* beside() noexcept { return beside_ ? &windows_[*beside_] : nullptr; }
  /// Returns how many events that window holds.
  [[nodiscard]] std::size_t held() { return beside_ ? beside()->window().load().held() : 0; }
  /// Adds a settlement for each event of it that has ended.
  void collect(Timestamp now, Outcomes& done);
  // As in Relay.
  [[nodiscard]] bool deliver(Duration wait);
  [[nodiscard]] std::optional<Duration> step_due_in();

  /// Counts an attempt against an event whose lease has run out, so that one which crashes its relay ends up dead. If
  /// it has attempts left it is due at once, so that a crash costs no more than one lease.
  void expire(const ExpiredLease& lease, Timestamp now, Outcomes& done) const;
  /// Notes in `result` whether a destination is gone for good, and when a blocked one may be tried again.
  void set_next_due(StepResult& result, Timestamp now);
  /// No further event is begun.
  void request_stop() noexcept { stop_.begins_nothing = true; }
  /// Transports are also asked to end what they have begun.
  void interrupt() noexcept { stop_.interrupts = stop_.begins_nothing = true; }
  [[nodiscard]] bool is_stopping() const noexcept { return stop_.begins_nothing; }

  [[nodiscard]] const std::vector<Route>& routes() const noexcept { return routes_; }
  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }
  [[nodiscard]] std::string_view name_of(std::size_t route) const;

 private:
  [[nodiscard]] bool is_delivering() { return beside_ && beside()->window().is_delivering(); }
  [[nodiscard]] std::vector<std::vector<Event>> split(std::vector<Event> claimed, Outcomes& done);
  void release(const Event& event, Outcomes& done);
  void watch_clock(Timestamp now);
  /// Takes out the events that are older than the route's max_age, and cancels them.
  void cancel_too_old(std::size_t route, std::vector<Event>& events, Timestamp now, Outcomes& done);
  /// Returns whether the claim must be released untried, because it has a suspect that would not go alone.
  [[nodiscard]] bool has_suspect_in_company(const std::vector<std::vector<Event>>& by_route, std::size_t claimed,
                                            Passes& passes, Timestamp now);
  void set_attempts(const Route& route, std::vector<Event>& events) const;
  void collect_from(std::size_t route, Timestamp zero, Outcomes& done);

  std::vector<Route> routes_;
  RelayOptions options_;
  /// A claim takes no more events than this. One that is released untried is written twice for nothing, and the next
  /// claim would often do the same. It costs 1, and each try earns a half, so at most a third of the claims are wasted.
  double credit_;
  std::function<double()> random_;
  LogSink log_;
  Clock store_clock_;
  std::vector<std::int32_t> default_attempts_;  ///< See StoreTraits.
  std::optional<AgeLimit> ages_;                ///< It is set if a route has a max_age.
  StopRequest stop_;
  bool was_held_{false};             ///< RelayOptions::may_deliver has forbidden the last claim.
  std::deque<Judge> judges_;         ///< There is one for each route.
  std::deque<RouteWindow> windows_;  ///< There is one for each route.
  std::optional<std::size_t> beside_;
  std::size_t turn_{0};  ///< The turn decides which route's batch goes first.
};

}  // namespace waybill
