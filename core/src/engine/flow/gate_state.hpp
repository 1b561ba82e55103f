#pragma once
// The private state of a Gate. Only the sources of that class include this.

#include <bitset>

#include "engine/flow/destination_flow.hpp"
#include "engine/flow/type_filter.hpp"
#include "waybill/gate.hpp"

namespace waybill {

/// The state of one destination. When several stores deliver there, each has a Gate of its own, and all share this.
struct Gate::Shared {
  static constexpr std::size_t kRecentAttempts = 100;

  Shared(BreakerOptions options, RateLimit limit) : breaker_options(options), rate(limit) {}

  /// Stamps something that happens at `time` of the flow control. Each stamp has a higher sequence number than the last
  /// and no earlier time, so the stamps of all workers are in one order.
  SequencedTime stamp(Timestamp time) noexcept {
    return last_sequenced_time = {std::max(last_sequenced_time.time, time), last_sequenced_time.sequence_number + 1};
  }
  [[nodiscard]] FlowSettings settings(Duration clock_offset, Duration timeout = {},
                                      const RetryPolicy* retry = nullptr) const noexcept {
    return {breaker_options, retry, timeout, clock_offset};
  }
  [[nodiscard]] FlowControl& whole() noexcept { return flow.whole_destination(); }
  [[nodiscard]] Attempts count_attempts(std::span<const Outcome> outcomes, Timestamp store_time);
  void add_to_tally(std::span<const Outcome> outcomes, Timestamp time);
  /// Ends a run of failures, although this relay has delivered nothing there. `emptied_at` is set if the reason is that
  /// no failed event is left in the store.
  void end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at);

  std::mutex mutex;
  const BreakerOptions breaker_options;
  RateLimit rate;
  DestinationFlow flow;
  std::shared_ptr<TypeFilter> type_filter;
  SequencedTime last_sequenced_time{};  ///< The last result of stamp().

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
  std::uint64_t attempt_count{0};  ///< Outcomes that found the destination down are not counted.
  std::bitset<kRecentAttempts> recent_failures;
  std::bitset<kRecentAttempts> recent_successes;
  Tally batch_tally;  ///< The batches that have succeeded or failed, from which OutageWatch learns of outages.
  std::uint64_t reported_outages{0};
  bool is_reported_down{false};
  bool is_reported_failing{false};
};

}  // namespace waybill
