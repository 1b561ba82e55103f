#pragma once
// Restarts stored leases and retry times when the clock is set (docs/concepts/clocks.md). Both are called "waits" here.
//
// A wait is stored as the time at which it ends. If the clock is set back by a day, a lease of 30 seconds would last a
// day. If it is set forward, all leases would end while their relays are still delivering. A wait that began in the
// future reveals a step back, and is started again with its original length.

#include <array>
#include <chrono>
#include <cstdint>
#include <span>
#include <vector>

#include "core/internal/lease.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// The position of a row in the index of its status. The default position is after all rows.
struct WaitIndexPosition {
  Timestamp ends_at{std::chrono::sys_days{std::chrono::year{9999} / 12 / 31}};
  std::int64_t retry_count{0};  ///< The `retry_count`, if the index includes it.
  std::int64_t id{0};
};

struct StoredWait {
  WaitIndexPosition index_position;
  Wait wait;
};

/// A store's leases and retry times, as ClockWatch reads and changes them.
class WaitRows {
 public:
  virtual ~WaitRows() = default;
  /// Must not be cached: compared with a time from before a step forward, every new lease would lie in the future.
  virtual Timestamp now() = 0;
  /// Returns up to `most` waits that end after `after` and come before `below`, the latest first.
  virtual std::vector<StoredWait> read(Status status, Timestamp after, const WaitIndexPosition& below,
                                       std::size_t most) = 0;
  /// Returns false if no index covers the end times of this status, so that any read scans all its rows.
  [[nodiscard]] virtual bool is_indexed(Status /*status*/) const { return true; }
  /// Returns false if another program may have written `changed` in its local time.
  virtual bool trusts_change_time(const StoredWait& /*row*/, Timestamp /*now*/) { return true; }
  /// Writes the times of each `wait` if the row still has its status and its `index_position`. Returns the number of
  /// such rows.
  virtual std::size_t restart(std::span<const StoredWait> restarts) = 0;
  /// Returns the expired leases, as IEventRepository::expired() does.
  virtual std::vector<ExpiredLease> list_expired_leases(std::size_t limit) = 0;
};

/// Detects steps of the clock for one repository. Thread-confined.
///
/// No index covers the start of a wait, so the first check, and each one after a step back, reads all waits that end in
/// the future. Other checks read the latest few and a rotating sample, to catch steps that this process missed. Pending
/// events may be millions of scheduled ones, which no step concerns, so the first check reads only a page of those.
class ClockWatch {
 public:
  static constexpr std::size_t kSampleRows = 16;     ///< The rows of one read while no step is suspected.
  static constexpr std::size_t kWaitsPerPage = 200;  ///< The rows of any other read, and of one transaction.
  /// One check reads at most this many waits of each status, so that delivery goes on meanwhile.
  static constexpr std::size_t kMaxWaitsPerCheck = 20000;

  /// `clock` is the store's clock, or nullptr if the store uses its server's.
  explicit ClockWatch(const IClock* clock, LogSink log = {});

  /// Says whether the store's clock is a real one. Only then can a step forward be told from time that has passed.
  void set_real(bool is_real) noexcept {
    if (is_real != uses_real_clock_) clock_step_detector_ = {};
    uses_real_clock_ = is_real;
  }

  /// Checks the clock once, and returns the leases that are expired after any correction.
  [[nodiscard]] std::vector<ExpiredLease> expired(WaitRows& rows, std::size_t limit);
  /// Implements IEventRepository::waits_ahead(). `lifted` says that new claims are dated ahead, too (positions.hpp).
  [[nodiscard]] static std::size_t count_ahead(WaitRows& rows, bool lifted = false);

 private:
  /// The progress of the scans through the waits of one status.
  struct WaitScanProgress {
    Status status;
    WaitIndexPosition resume_position{};
    int full_scans_left{1};  ///< How many scans of all waits are still to be done.
  };

  static bool extend_leases_after_step(WaitRows& rows, const ClockReading& clock);
  void restart_waits(WaitRows& rows, Timestamp now, bool checks_samples);
  static std::size_t check_all_waits(WaitRows& rows, WaitScanProgress& round, Timestamp now);
  static std::size_t check_sampled_waits(WaitRows& rows, WaitScanProgress& round, Timestamp now);

  bool uses_real_clock_;  ///< False for a clock supplied by the caller, which may run at any speed.
  LogSink log_;
  std::array<WaitScanProgress, 3> status_scans_{{{Status::in_progress}, {Status::failed}, {Status::pending, {}, 0}}};
  bool is_first_check_{true};
  StepDetector clock_step_detector_;
  bool reached_expired_limit_{false};  ///< The last check found as many expired leases as its limit allowed.
};

}  // namespace waybill
