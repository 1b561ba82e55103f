#pragma once
// What is behind a Gate, for the relay's own parts.

#include <bitset>

#include "relay/destination_flow.hpp"
#include "relay/type_filter.hpp"
#include "waybill/gate.hpp"

namespace waybill {

/// All that the gates to one destination share.
struct Gate::Shared {
  static constexpr std::size_t kRecentAttempts = 100;

  Shared(BreakerOptions options, RateLimit limit) : pauses(options), rate(limit) {}

  std::mutex mutex;
  const BreakerOptions pauses;
  RateLimit rate;
  DestinationFlow flow;
  std::shared_ptr<TypeFilter> types;
  Moment latest{};

  /// One pass at a time tries a destination that is probed or ramps up, or carries a suspect. Others wait for it, but
  /// not for ever.
  std::uint64_t trial{0};
  Timestamp trial_until{};
  unsigned single_passes{0};
  std::optional<Timestamp> tried_in_vain;  ///< From then a probe interval counts.

  // What has been reported.
  DestinationState state;     ///< Only the last error, the share of successes and `has_ceased_failing` are kept here.
  std::uint64_t attempts{0};  ///< One that found the destination unavailable is no attempt.
  std::bitset<kRecentAttempts> recent_failures;
  Tally tally;
  std::uint64_t told_outages{0};
  bool is_told_down{false};
  bool is_told_failing{false};
};

/// What holds for one store's gate alone. The shared mutex guards it.
struct Gate::Own {
  Probing probing;
  Duration clock_offset{0};                                  ///< See FlowSettings.
  bool was_refused{false};                                   ///< Its last batch found the destination unavailable.
  std::vector<std::weak_ptr<const PausedEndpoint>> hanging;  ///< See LockedGate::show_hanging().
};

/// Holds a gate's lock. The gate's own methods must not be called meanwhile.
///
/// The flow control has a time of its own, which is the store's time without its steps back. So no rule has to think of
/// a clock that is set.
class LockedGate {
 public:
  /// Without a route, nothing can be asked of what a failure costs.
  explicit LockedGate(const Gate& gate, const RetryPolicy* retry = nullptr, Duration timeout = Duration{0})
      : gate_(gate),
        shared_(*gate.shared_),
        lock_(shared_.mutex),
        settings_{shared_.pauses, gate.own_->probing, retry, timeout, gate.own_->clock_offset} {}

  [[nodiscard]] DestinationFlow& flow() const noexcept { return shared_.flow; }
  [[nodiscard]] FlowControl& whole() const noexcept { return shared_.flow.whole(); }
  [[nodiscard]] const FlowSettings& settings() const noexcept { return settings_; }
  /// Returns the flow control's time for this time of the store.
  Timestamp follow_store(Timestamp now) noexcept;
  [[nodiscard]] Timestamp to_store(Timestamp time) const noexcept { return time - settings_.clock_offset; }
  /// Returns the next moment, at this time of the flow control.
  Moment tick(Timestamp time) noexcept {
    return shared_.latest = {std::max(shared_.latest.time, time), shared_.latest.number + 1};
  }

  /// As in Gate, with the flow control's time.
  [[nodiscard]] Gate::Pass admit(std::size_t most, const WindowUse& use, Timestamp now);
  [[nodiscard]] bool isolate(Gate::Pass& pass, Timestamp now);
  [[nodiscard]] Timestamp next_time(Timestamp now);
  /// Counts outcomes that the flow control has recorded, and returns what has changed since the last call.
  Gate::Report account(Gate::Pass& pass, std::span<const Outcome> outcomes, Timestamp now);
  void end_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at);
  /// For as long as it lives, the gate's state has this delivery as an endpoint that is down. It holds nothing back.
  void show_hanging(const std::shared_ptr<const PausedEndpoint>& delivery) const;
  [[nodiscard]] std::vector<PausedEndpoint> hanging() const;
  /// Returns when the probe interval ends; nullopt when there is none, or it is over.
  [[nodiscard]] std::optional<Timestamp> held_until(Timestamp now) const noexcept;

 private:
  /// Returns how many events a pass may be for. Unless that is kUnlimited, one worker at a time gets one.
  [[nodiscard]] std::size_t allowance(Timestamp now) const noexcept;
  [[nodiscard]] Gate::Attempts count_attempts(std::span<const Outcome> outcomes, Timestamp now);
  void add_to_tally(std::span<const Outcome> outcomes, Timestamp now);

  const Gate& gate_;
  Gate::Shared& shared_;
  std::unique_lock<std::mutex> lock_;
  FlowSettings settings_;
};

}  // namespace waybill
