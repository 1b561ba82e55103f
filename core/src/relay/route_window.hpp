#pragma once
// Connects one route's Window (its buffer of claimed events) to its transport and its gate (its flow control and rate
// limit). A "slot" is room for one delivery in flight, a "follower" is an event that waits behind an earlier one of its
// aggregate, and to "give back" an event is to return it to the store unsent.

#include "relay/batch_sender.hpp"
#include "relay/stop_request.hpp"

namespace waybill {

/// Owns the Window of one route or subscription, sizes the claims for it, and runs the transport on it.
/// Thread-confined, but one other thread at a time may call deliver().
///
/// A fixed batch size fits no destination: a quick one needs large claims, while events claimed for a slow one only
/// wait here, where other relays can't take them and a crash costs each an attempt. So this class claims about a
/// second's work at the measured speed, and gives back events that have not begun within kMaxWaitInWindow.
class RouteWindow {
 public:
  struct Dependencies {
    const RelayOptions& options;
    const StopRequest& stop;
    const LogSink& log;
    std::function<Duration()> stopwatch;
    bool uses_transport_sender;  ///< Otherwise the transport gets whole batches, even if it has a sender.
  };
  struct ClaimCapacity {
    std::size_t events{0};
    std::size_t bytes{0};
  };

  /// The route, and what `setting` refers to, must outlive it.
  RouteWindow(Route& route, Dependencies setting);

  /// Asks the transport for its sender. deliver() does that too, for a transport that is opened on its thread.
  void find_sender();
  [[nodiscard]] Window& window() noexcept { return window_; }
  /// Returns what the next claim may take. `waste_limit` is low after claims whose events were released unsent.
  [[nodiscard]] ClaimCapacity claim_capacity(std::size_t waste_limit = kUnlimited);
  /// Returns how many deliveries its events may have under way at once.
  [[nodiscard]] std::size_t slots_needed(const WindowLoad& load) const noexcept {
    return std::min(load.waiting_or_under_way(), sender().slots * sender().events_per_slot);
  }
  /// Asks the gate for up to `most` events.
  [[nodiscard]] Gate::Pass admit(std::size_t most, Timestamp now);
  /// Call it after each step. Pass false if the claim has shown that the store has no more due events.
  void set_store_may_have_more(bool is_expected);
  /// Adds claimed events. `left` is what remains of RelayOptions::delivery_budget since the claim. Returns whether the
  /// caller must now have deliver() called.
  [[nodiscard]] bool add(std::vector<Event> events, Gate::Pass pass, Timestamp now, Duration left);
  /// Returns whether an event that may crash the relay (see is_crash_suspect()) can begin now without endangering
  /// others. If not, the window gives back its waiting events, and takes no more until its deliveries have ended or
  /// have run for kMaxWaitInWindow.
  [[nodiscard]] bool make_room_for_crash_suspect();

  /// Call it in each step. It gives back events that have waited too long, reports a delivery that hangs, and tells the
  /// gate whether deliveries are slow. Returns true if events have just passed kMaxWaitInWindow while under way, or
  /// deliveries have just become slow.
  [[nodiscard]] bool check_slow_deliveries();
  /// Returns whether outcomes must be recorded now. Outcomes that let the store hand out later events of their
  /// aggregates would be due in a moment anyway, so with `before_claim` they are due if there is room for those events.
  [[nodiscard]] bool has_due_outcomes(bool before_claim = false);
  /// Returns when the window needs the next step, on its stopwatch.
  [[nodiscard]] std::optional<Duration> next_step_time();

  /// Lets the transport begin events and collect outcomes once, blocking for up to `wait`. An exception from the
  /// transport becomes the outcome of the deliveries under way.
  [[nodiscard]] Window::SendRoundResult deliver(Duration wait);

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
    return dependencies_.options.claim.ordering == Ordering::none && sender().overlaps_claims;
  }
  /// Computes the window's current limits, sets them in the window and returns them.
  [[nodiscard]] WindowLimits update_limits(const WindowLoad& load);
  /// If followers fill the window while slots are idle, returns when they should go back to the store.
  [[nodiscard]] std::optional<Duration> follower_release_time(const WindowLoad& load);
  /// While the gate isolates a crash suspect, returns until when a claim must wait for the window's other events.
  [[nodiscard]] std::optional<Duration> isolation_wait_end(const WindowLoad& load) const;
  void report_hanging_delivery(const WindowLoad& load, Duration now);
  /// If all slots are busy, returns the time from which deliveries count as slow unless a slot becomes free.
  [[nodiscard]] std::optional<Duration> time_when_busy_slots_count_as_slow(const WindowLoad& load) const;

  Route& route_;
  Dependencies dependencies_;
  Throttle throttle_;
  Window window_;
  BatchSender batch_sender_;
  const SenderInfo default_sender_{&batch_sender_, 1, dependencies_.options.claim.limit};
  SenderInfo transport_sender_;
  std::atomic<const SenderInfo*> sender_{&default_sender_};
  bool store_may_have_more_{true};
  bool are_deliveries_slow_{false};
  Duration last_held_events_at_{0};
  Timestamp store_time_at_stopwatch_zero_{};                ///< The store's time when the stopwatch showed 0.
  std::shared_ptr<const PausedEndpoint> hanging_delivery_;  ///< The delivery that the gate currently shows as hanging.
  /// When waiting events were last given back by check_slow_deliveries(). Until another event is added or begins,
  /// claim_capacity() claims none in advance.
  std::optional<Duration> late_events_released_at_;
  std::optional<Duration> followers_released_for_;  ///< WindowLoad::last_start_at when they were last given back.
};

}  // namespace waybill
