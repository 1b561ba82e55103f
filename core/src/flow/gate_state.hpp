#pragma once
// The private state of a Gate, and the relay's access to it.
//
// A Gate stands before one destination, and is shared by all workers that deliver there. It combines the flow control
// (flow_control.hpp) with the route's configured rate and with pauses. Before each claim, a worker asks it for a
// Gate::Pass, which is a permit to claim a number of events.

#include <bitset>

#include "flow/destination_flow.hpp"
#include "flow/type_filter.hpp"
#include "waybill/gate.hpp"

namespace waybill {

/// The state of one destination. When several stores deliver there, each has a Gate of its own, and all share this.
struct Gate::Shared {
  static constexpr std::size_t kRecentAttempts = 100;

  Shared(BreakerOptions options, RateLimit limit) : breaker_options(options), rate(limit) {}

  std::mutex mutex;
  const BreakerOptions breaker_options;
  RateLimit rate;
  DestinationFlow flow;
  std::shared_ptr<TypeFilter> type_filter;
  SequencedTime last_sequenced_time{};  ///< The last result of LockedGate::next_sequenced_time().

  /// The number of the pass that has the destination to itself. Only one pass at a time is given out while the
  /// destination is probed or ramps up, or for an event that may crash the relay. Other workers wait for that pass
  /// until `exclusive_pass_until` at most.
  std::uint64_t exclusive_pass_number{0};
  Timestamp exclusive_pass_until{};
  unsigned single_event_passes_left{0};  ///< This many further passes are for one event each. See Gate::isolate().
  /// When a batch last ended without a success, unless one has succeeded since. A probe interval counts from then.
  std::optional<Timestamp> last_unsuccessful_try;

  // What has been reported so far, so that each change is reported once. Of `reported_state`, only the last error, the
  // share of successes and `has_ceased_failing` are kept here.
  DestinationState reported_state;
  std::uint64_t attempt_count{0};  ///< Outcomes that found the destination unavailable are not counted.
  std::bitset<kRecentAttempts> recent_failures;
  Tally batch_tally;  ///< The batches that have succeeded or failed, from which OutageWatch learns of outages.
  std::uint64_t reported_outages{0};
  bool is_reported_down{false};
  bool is_reported_failing{false};
};

/// What holds for one store's gate alone. The shared mutex guards it.
struct Gate::Own {
  Duration clock_offset{0};            ///< See FlowSettings.
  bool was_last_batch_refused{false};  ///< Its last batch found the destination unavailable.
  std::vector<std::weak_ptr<const PausedEndpoint>> hanging_deliveries;  ///< See LockedGate::add_hanging_delivery().
};

/// Holds a gate's lock for as long as it lives, and gives access to the state behind it. The Gate's own methods take
/// the same lock, so they must not be called meanwhile.
///
/// The flow control has a time of its own: the store's time, plus an offset that grows whenever the store's clock is
/// set back. So this time never goes back, and no rule of the flow control has to allow for that.
class LockedGate {
 public:
  /// Pass the route's `retry` policy in order to ask the flow control what a failure costs.
  explicit LockedGate(const Gate& gate, const RetryPolicy* retry = nullptr, Duration timeout = Duration{0})
      : gate_(gate),
        shared_(*gate.shared_),
        lock_(shared_.mutex),
        settings_{shared_.breaker_options, retry, timeout, gate.own_->clock_offset} {}

  [[nodiscard]] DestinationFlow& flow() const noexcept { return shared_.flow; }
  /// Returns the flow control of the destination as a whole. flow() also has one for each endpoint that is in trouble.
  [[nodiscard]] FlowControl& whole_destination() const noexcept { return shared_.flow.whole_destination(); }
  [[nodiscard]] const FlowSettings& settings() const noexcept { return settings_; }
  /// Returns the flow control's time for this time of the store.
  Timestamp flow_time_from_store_time(Timestamp now) noexcept;
  [[nodiscard]] Timestamp to_store_time(Timestamp time) const noexcept { return time - settings_.clock_offset; }
  /// Stamps something that happens at `time` of the flow control. Each stamp has a higher sequence number than the last
  /// and no earlier time, so the stamps of all workers are in one order.
  SequencedTime next_sequenced_time(Timestamp time) noexcept {
    return shared_.last_sequenced_time = {std::max(shared_.last_sequenced_time.time, time),
                                          shared_.last_sequenced_time.sequence_number + 1};
  }

  /// Returns a pass for at most `most` events. It is for none while the destination is paused, is down, is being tried
  /// by another worker, or has had all that its rate allows. `now` is the flow control's time.
  [[nodiscard]] Gate::Pass admit(std::size_t most, const WindowOccupancy& use, Timestamp now);
  /// These two work like Gate::isolate() and Gate::next_time(), but take the flow control's time.
  [[nodiscard]] bool isolate(Gate::Pass& pass, Timestamp now);
  [[nodiscard]] Timestamp next_admission_time(Timestamp now);
  [[nodiscard]] bool is_isolating() const noexcept { return shared_.single_event_passes_left > 0; }
  /// Counts outcomes that the flow control has recorded, and returns what has changed since the last call.
  Gate::Report account_outcomes(Gate::Pass& pass, std::span<const Outcome> outcomes, Timestamp now);
  /// Ends the series of failures ("run") of an endpoint or of the whole destination, although this relay has delivered
  /// nothing there. `emptied_at` is set if the reason is that no failed event is left in the store.
  void end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at);
  /// Lists a delivery that hangs among the gate's endpoints that are down, for as long as `delivery` lives. This is
  /// only for display, and holds back no event.
  void add_hanging_delivery(const std::shared_ptr<const PausedEndpoint>& delivery) const;
  [[nodiscard]] std::vector<PausedEndpoint> hanging_deliveries() const;
  /// A destination that is paused for a long outage is tried only once in each probe interval. Returns when the current
  /// interval ends, or nullopt if there is none or it is over.
  [[nodiscard]] std::optional<Timestamp> probe_interval_end(Timestamp now) const noexcept;

 private:
  /// Returns how many events a pass may be for. Unless that is kUnlimited, one worker at a time gets one.
  [[nodiscard]] std::size_t max_events_per_pass(Timestamp now) const noexcept;
  [[nodiscard]] Gate::Attempts count_attempts(std::span<const Outcome> outcomes, Timestamp now);
  void add_to_tally(std::span<const Outcome> outcomes, Timestamp now);

  const Gate& gate_;
  Gate::Shared& shared_;
  std::unique_lock<std::mutex> lock_;
  FlowSettings settings_;
};

}  // namespace waybill
