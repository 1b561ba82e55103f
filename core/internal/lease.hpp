#pragma once
// The lease logic that events, partitions and subscriptions share, including what happens to a lease when the system
// clock is set forward or back (a "step"). See docs/concepts/clocks.md.

#include <optional>

#include "core/internal/wait.hpp"

namespace waybill {

/// A reading of the store's clock.
struct ClockReading {
  Timestamp now{};
  Timestamp unstepped{};  ///< What the clock would show if nobody had set it since the reading before.

  [[nodiscard]] bool has_stepped_back() const noexcept { return is_ahead(unstepped, now); }
  [[nodiscard]] bool has_stepped_forward() const noexcept { return is_ahead(now, unstepped); }
};

/// Finds steps of the store's clock by comparing it with a steady one. Thread-compatible.
class StepDetector {
 public:
  /// Without a `steady` time, a step forward looks like elapsed time.
  [[nodiscard]] ClockReading read(Timestamp now, std::optional<Duration> steady) noexcept;
  /// Call it when the leases are corrected for the last reading. Until then each reading shows the same step.
  void accept() noexcept { accepted_reading_ = last_reading_; }

 private:
  struct WallAndSteadyTime {
    Timestamp now;
    Duration steady;
  };
  std::optional<WallAndSteadyTime> last_reading_;
  std::optional<WallAndSteadyTime> accepted_reading_;
};

/// The period for which a lease holds. It is stored together with a fencing token, which shuts out a former holder.
struct Lease {
  Timestamp since{};  ///< When the lease was taken or last extended.
  Timestamp until{};

  [[nodiscard]] static Lease starting(Timestamp now, Duration length) noexcept { return {now, now + length}; }
  /// Returns the time between two extensions, which leaves the holder a second try.
  [[nodiscard]] static Duration heartbeat_interval(Duration length) noexcept;

  [[nodiscard]] bool holds_at(Timestamp now) const noexcept { return now < until; }
  /// Returns what must be stored in place of a lease that a step of the clock would cut short or prolong.
  ///
  /// The holder may be alive, so a lease that began in the future starts again at its full length, and one that held
  /// before a step forward keeps the time that it had left.
  [[nodiscard]] std::optional<Lease> corrected(const ClockReading& clock) const noexcept;

  bool operator==(const Lease&) const = default;
};

}  // namespace waybill
