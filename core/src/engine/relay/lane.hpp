#pragma once
// All that one worker does for one destination, between a claim and the settlements of its events. The "window" is the
// buffer of claimed events, and the "gate" is the destination's flow control and rate limit. A "slot" is room for one
// delivery in flight, a "follower" is an event that waits behind an earlier one of its aggregate, and to "give back" an
// event is to return it to the store unsent.

#include "engine/relay/batch_sender.hpp"
#include "engine/relay/pending_settlements.hpp"
#include "engine/relay/stop_request.hpp"

namespace waybill {

/// Throws ConfigError for options that contradict each other.
void require_valid(const RelayOptions& options, std::span<const Route> routes);
/// Returns a request for no route and no event, to which Lane::admit() adds.
[[nodiscard]] ClaimRequest empty_claim(const RelayOptions& options);

/// Takes the events of one route or subscription from their claim to their settlements. It never uses the store.
/// Thread-confined, but one other thread at a time may call deliver(), and any thread request_stop() and interrupt().
///
/// An event takes one way:
///  1. A step calls admit(), claims, and calls add().
///  2. In deliver(), the sender takes the event from the Window, which asks Gate::begin().
///  3. The outcome goes to Gate::end() at once.
///  4. A later step calls take_settlements(), which asks Gate::cost_of() for the attempts and the due time. That is not
///     done in 3, because the requests that ran at the same time have often shown by then whether the endpoint is down.
///  5. The step records the settlement.
///
/// A fixed batch size fits no destination: a quick one needs large claims, while events claimed for a slow one only
/// wait here, where other relays can't take them and a crash costs each an attempt. So a lane claims about a second's
/// work at the measured speed, and gives back events that have not begun within kMaxWaitInWindow.
class Lane {
 public:
  struct Context {
    std::function<Duration()> stopwatch;
    bool uses_transport_sender;  ///< Otherwise the transport gets whole batches, even if it has a sender.
    const std::function<double()>& random;
    ITelemetry& telemetry;
    const LogSink& log;
    /// An upper bound on the size of the next claim, common to the lanes that share their claims. An event that is
    /// claimed and then released unsent costs two writes for nothing, and the next claim would often do the same. So
    /// each such event lowers the bound by 1, and each event that is sent raises it by a half. In the long run, at most
    /// a third of the claimed events are wasted.
    double& waste_limit;
    SharedPayloads* payloads{nullptr};  ///< Only for a transport that ignores the state of a delivery.
  };
  struct Room {
    std::size_t events{0};
    std::size_t bytes{0};
  };

  /// The route, the options and what the context refers to must outlive it.
  Lane(const Route& route, const RelayOptions& options, Context context);
  Lane(const Lane&) = delete;
  Lane& operator=(const Lane&) = delete;

  [[nodiscard]] const Route& route() const noexcept { return route_; }
  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }
  [[nodiscard]] Window& window() noexcept { return window_; }
  [[nodiscard]] std::size_t held_event_count() { return window_.load().event_count(); }
  /// Returns how many deliveries its events may have under way at once.
  [[nodiscard]] std::size_t slots_needed(const WindowLoad& load) const noexcept {
    return std::min(load.waiting_or_under_way(), sender().slots * sender().events_per_slot);
  }
  /// Asks the transport for its sender. deliver() does that too, for a transport that is opened on its thread.
  void find_sender();

  /// Returns what the next claim may take, as far as the window is concerned.
  [[nodiscard]] Room room();
  /// Adds the route to the request, for as many events as the window and the gate take now, but at most `most`.
  [[nodiscard]] Gate::Pass admit(ClaimRequest& request, std::size_t most, Timestamp now);
  /// Call it after each step. Pass false if the claim has shown that the store has no more due events.
  void set_store_may_have_more(bool is_expected);
  /// Takes the route's share of a claim of `claimed` events. Those that can't be sent now are released in `done`.
  /// Returns whether the caller must now have deliver() called.
  [[nodiscard]] bool add(std::vector<Event> events, std::size_t claimed, Gate::Pass pass, Timestamp now,
                         PendingSettlements& done);
  /// Call it instead of add() for a claim that has brought no event.
  void note_empty_claim(Gate::Pass pass, Timestamp now);
  /// Gives a claimed event back to the store.
  void release(const Event& event, PendingSettlements& done);

  /// Lets the transport begin events and collect outcomes once, blocking for up to `wait`. An exception from the
  /// transport becomes the outcome of the deliveries under way. Returns whether it must be called again.
  [[nodiscard]] bool deliver(Duration wait);
  /// No further event is begun.
  void request_stop() noexcept { stop_.forbids_new_deliveries = true; }
  /// The transport is also asked to end what it has begun.
  void interrupt() noexcept { stop_.aborts_deliveries = stop_.forbids_new_deliveries = true; }

  /// Call it in each step. It gives back events that have waited too long, reports a delivery that hangs, and tells the
  /// gate whether deliveries are slow. Returns true if events have just passed kMaxWaitInWindow while under way, or
  /// deliveries have just become slow.
  [[nodiscard]] bool check_slow_deliveries();
  /// Returns whether outcomes must be recorded now. Outcomes that let the store hand out later events of their
  /// aggregates would be due in a moment anyway, so with `before_claim` they are due if there is room for those events.
  [[nodiscard]] bool has_due_outcomes(bool before_claim = false);
  /// Adds a settlement to `done` for each event that has ended, and reports it to the gate, the metrics and the log.
  void take_settlements(Timestamp now, PendingSettlements& done);
  /// Returns in how long the window needs a step, or nullopt if it needs none before RelayOptions::on_outcomes.
  [[nodiscard]] std::optional<Duration> step_due_in();
  /// Notes in `result` whether the destination is gone for good, and when it may take more.
  void set_next_due(StepResult& result, Timestamp now);

 private:
  /// A sender, which takes events from the window and delivers them, and what it has said about itself (see ISender).
  /// It is asked once, on the thread that delivers.
  struct SenderInfo {
    ISender* sender{nullptr};
    std::size_t slots{1};
    std::size_t events_per_slot{1};
    EndpointFields endpoint_fields{};
    bool overlaps_claims{false};
  };

  [[nodiscard]] const SenderInfo& sender() const noexcept { return *sender_; }
  /// Returns whether events of one aggregate may be under way together if they come from different claims.
  [[nodiscard]] bool overlaps_claims() const noexcept {
    return options_.claim.ordering == Ordering::none && sender().overlaps_claims;
  }
  /// Computes the window's current limits, sets them in the window and returns them.
  [[nodiscard]] WindowLimits update_limits(const WindowLoad& load);
  /// If followers fill the window while slots are idle, returns when they should go back to the store.
  [[nodiscard]] std::optional<Duration> follower_release_time(const WindowLoad& load);
  /// Returns whether the gate isolates a crash suspect, and the window has events beside which that may not be sent.
  [[nodiscard]] bool awaits_isolation(const WindowLoad& load) const;
  /// While the gate isolates a crash suspect, returns until when a claim must wait for the window's other events.
  [[nodiscard]] std::optional<Duration> isolation_wait_end(const WindowLoad& load) const;
  void report_hanging_delivery(const WindowLoad& load, Duration now);
  /// If all slots are busy, returns the time from which deliveries count as slow unless a slot becomes free.
  [[nodiscard]] std::optional<Duration> time_when_busy_slots_count_as_slow(const WindowLoad& load) const;

  /// Returns whether the events may be added. One that may crash the relay must be the only one of its claim.
  [[nodiscard]] bool isolate_crash_suspect(std::span<const Event> events, std::size_t claimed, Gate::Pass& pass,
                                           Timestamp now);

  /// Returns whether an event's death may free the later events of its aggregate.
  [[nodiscard]] bool probes_followers() const noexcept;
  /// Returns the events' roles if any of them is to have its followers tried, and otherwise none.
  [[nodiscard]] std::vector<ProbeRole> probe_roles_of(std::span<const Event> events) const;

  // These make settlements. `zero` is the store's time at which the window's stopwatch showed 0.
  void settle(EndedEvents& ended, Timestamp zero, PendingSettlements& done);
  void add_settlement(const EndedEvents& ended, std::size_t at, const FailureCost& cost, Timestamp zero,
                      PendingSettlements& done);
  void report_metrics(const EndedEvents& ended, Timestamp zero) const;
  void log_report(const Gate::Report& report, Timestamp now);
  void log(LogLevel level, const std::string& line) const {
    if (context_.log) context_.log(level, line);
  }

  const Route& route_;
  const RelayOptions& options_;
  const Context context_;
  StopRequest stop_;
  Window window_;
  BatchSender batch_sender_;
  const SenderInfo default_sender_{&batch_sender_, 1, options_.claim.limit};
  SenderInfo transport_sender_;
  std::atomic<const SenderInfo*> sender_{&default_sender_};
  /// The size of the last claim if that had ClaimRequest::newest_first, less the events that have gone back unsent.
  std::size_t owed_to_oldest_{0};
  std::size_t follower_probe_size_{0};  ///< Unless it is 0, the next claim is for a follower probe of so many events.
  std::uint64_t probe_rounds_{0};       ///< It makes the draws differ even for a caller that has no chance to give.
  bool was_delivery_forbidden_{false};  ///< RelayOptions::may_deliver has forbidden the last claim.
  std::optional<Timestamp> outage_warned_at_;  ///< When the log last warned of an outage.
  bool store_may_have_more_{true};
  bool are_deliveries_slow_{false};
  Duration last_held_events_at_{0};
  Timestamp store_time_at_stopwatch_zero_{};                ///< The store's time when the stopwatch showed 0.
  std::shared_ptr<const PausedEndpoint> hanging_delivery_;  ///< The delivery that the gate currently shows as hanging.
  const std::shared_ptr<std::atomic<bool>> has_progress_{
      std::make_shared<std::atomic<bool>>()};  ///< See DeliveryScope.
  Duration last_progress_at_{0};
  /// When waiting events were last given back by check_slow_deliveries(). Until another event is added or begins,
  /// room() claims none in advance.
  std::optional<Duration> late_events_released_at_;
  std::optional<Duration> followers_released_for_;  ///< WindowLoad::last_start_at when they were last given back.
};

}  // namespace waybill
