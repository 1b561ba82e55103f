#pragma once
// The part of a relay between the store and the routes. Each route has a "window", its buffer of claimed events, and a
// "gate", its flow control and rate limit. A "settlement" is the change to record in the store for an outcome.

#include <deque>

#include "relay/age_limit.hpp"
#include "relay/outcome_settler.hpp"
#include "relay/route_window.hpp"

namespace waybill {

/// Sizes each claim by what the routes can take (admit()), puts the claimed events into the routes' windows
/// (accept_claimed_events()), and turns their outcomes into settlements (collect_settlements()). It never uses the
/// store, so the same code serves a Relay and a subscription, which keep their state in different tables.
///
/// Every event passes through a window. The only choice is who runs the window's sender. Usually another thread calls
/// deliver(), while further steps claim and record. That is so for subscriptions, and for a relay that has
/// RelayOptions::on_work and exactly one transport, if that has a sender or RelayOptions::overlap is set. Otherwise
/// accept_claimed_events() itself runs the sender until the window is empty, so that the next step finds nothing to do
/// for it.
///
/// Thread-compatible, but one other thread at a time may call deliver(), and any thread may call request_stop(),
/// interrupt() and the const methods.
class Dispatcher {
 public:
  using Passes = std::vector<Gate::Pass>;    ///< The list has one element for each route.
  using Clock = std::function<Timestamp()>;  ///< A Clock returns the store's time.

  /// Without a `store_clock` it serves a subscription: it has one route, and never delivers within
  /// accept_claimed_events(). Throws ConfigError for options that contradict each other.
  Dispatcher(std::vector<Route> routes, RelayOptions options, std::function<double()> random, ITelemetry& telemetry,
             LogSink log, Clock store_clock = {}, const StoreTraits& store = {});
  Dispatcher(const Dispatcher&) = delete;
  Dispatcher& operator=(const Dispatcher&) = delete;

  /// Narrows a claim to the routes that accept events now, and its limit to the most that one of them accepts.
  [[nodiscard]] Passes admit(ClaimRequest& request, Timestamp now);
  /// Takes the events of a claim, of which there must be at least one. `done` must be empty, and gets a settlement for
  /// each event that has ended by the return. Returns whether the caller must have deliver() called.
  [[nodiscard]] bool accept_claimed_events(std::vector<Event> claimed, Passes passes, Timestamp now,
                                           PendingSettlements& done);

  /// Returns the windows of the routes that have a transport. A subscription has exactly one, which is route_window().
  [[nodiscard]] std::span<RouteWindow* const> windows() noexcept { return windows_with_transport_; }
  [[nodiscard]] RouteWindow& route_window() noexcept { return *windows_with_transport_.front(); }
  /// Returns how many events the windows hold.
  [[nodiscard]] std::size_t held_event_count();
  /// Adds a settlement for each event that has ended.
  void collect_settlements(Timestamp now, PendingSettlements& done);
  /// Runs the sender for up to `wait`, where another thread does that. Returns whether it must be called again.
  [[nodiscard]] bool deliver(Duration wait);
  /// Returns in how long the window needs a step of the relay, or nullopt if it needs none before `on_outcomes`.
  [[nodiscard]] std::optional<Duration> step_due_in();

  /// Counts an attempt against an event whose lease has run out, so that one which crashes its relay ends up dead. If
  /// it has attempts left it is due at once, so that a crash costs no more than one lease.
  void settle_expired_lease(const ExpiredLease& lease, Timestamp now, PendingSettlements& done) const;
  /// Notes in `result` whether a destination is gone for good, and when a blocked one may be tried again.
  void set_next_due(StepResult& result, Timestamp now);
  /// No further event is begun.
  void request_stop() noexcept { stop_.forbids_new_deliveries = true; }
  /// Transports are also asked to end what they have begun.
  void interrupt() noexcept { stop_.aborts_deliveries = stop_.forbids_new_deliveries = true; }
  [[nodiscard]] bool is_stopping() const noexcept { return stop_.forbids_new_deliveries; }

  [[nodiscard]] const std::vector<Route>& routes() const noexcept { return routes_; }
  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }
  [[nodiscard]] std::string_view route_name(std::size_t route) const;

 private:
  [[nodiscard]] std::vector<std::vector<Event>> split_by_route(std::vector<Event> claimed, PendingSettlements& done);
  void release(const Event& event, PendingSettlements& done);
  void observe_store_clock(Timestamp now);
  /// Takes out the events that are older than the route's max_age, and cancels them.
  void cancel_too_old(std::size_t route, std::vector<Event>& events, Timestamp now, PendingSettlements& done);
  /// Returns whether the whole claim must be released unsent, because one of its events may crash the relay (see
  /// is_crash_suspect()) and would not be delivered alone.
  [[nodiscard]] bool must_release_to_isolate_suspect(const std::vector<std::vector<Event>>& by_route,
                                                     std::size_t claimed, Passes& passes, Timestamp now);
  /// Returns how many attempts a row with this `max_retry_count` gets: those of the retry policy if it is not set.
  [[nodiscard]] std::int32_t attempt_limit(const Route& route, std::int64_t id, std::int32_t stored) const;
  void collect_route_settlements(std::size_t route, Timestamp now, PendingSettlements& done);

  std::vector<Route> routes_;
  RelayOptions options_;
  /// An upper bound on the size of the next claim. An event that is claimed and then released unsent costs two writes
  /// for nothing, and the next claim would often do the same. So each such event lowers the bound by 1, and each event
  /// that is sent raises it by a half. In the long run, at most a third of the claimed events are wasted.
  double adaptive_claim_limit_;
  std::function<double()> random_;
  LogSink log_;
  Clock store_clock_;
  bool has_final_attempt_limits_;  ///< The application's table or a subscription has decided them.
  FormerDefaultAttempts former_default_attempts_;
  AgeLimit age_limit_;  ///< It is used for routes that have a max_age.
  StopRequest stop_;
  bool was_delivery_forbidden_{false};                ///< RelayOptions::may_deliver has forbidden the last claim.
  std::deque<OutcomeSettler> outcome_settlers_;       ///< There is one for each route.
  std::deque<RouteWindow> windows_;                   ///< There is one for each route.
  std::vector<RouteWindow*> windows_with_transport_;  ///< See windows().
  bool delivers_on_other_thread_{false};              ///< Another thread runs the sender.
  std::size_t first_route_rotation_{0};               ///< Rises with each claim, and picks the route that goes first.
};

}  // namespace waybill
