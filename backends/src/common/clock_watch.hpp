#pragma once
// Keeps stored leases and retry times within their own length of a clock that is set (docs/clocks.md).

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"
#include "waybill/wait.hpp"

namespace waybill::backends {

/// Where a row stands in the index of its status. The default is behind all.
struct WaitPlace {
  Timestamp end{std::chrono::sys_days{std::chrono::year{9999} / 12 / 31}};
  std::int64_t tries{0};  ///< `retry_count`, where the index has it
  std::int64_t id{0};
};

struct StoredWait {
  WaitPlace place;
  Wait wait;
};

/// The waits, as a store knows them.
class WaitRows {
 public:
  struct Restart {
    WaitPlace place;
    Wait wait;  ///< as it is to be
  };

  virtual ~WaitRows() = default;
  /// Read afresh: by a time from before a step forward, every new lease would lie ahead.
  virtual Timestamp now() = 0;
  /// At most `most` that end after `after` and stand before `below`, the farthest first.
  virtual std::vector<StoredWait> read(Status status, Timestamp after, const WaitPlace& below, std::size_t most) = 0;
  /// False when no index has the ends of this status: a read then costs as much as one of all its rows.
  [[nodiscard]] virtual bool is_indexed(Status /*status*/) const { return true; }
  /// False when another program may have stamped `changed` with its local time.
  virtual bool believes(const StoredWait& /*row*/, Timestamp /*now*/) { return true; }
  /// Those whose status and end are still as read. Returns how many.
  virtual std::size_t restart(std::span<const Restart> restarts) = 0;
  /// What IDeliveryStore::expired() answers.
  virtual std::vector<ExpiredLease> run_out(std::size_t limit) = 0;
};

/// One repository's watch over the clock. Thread-confined.
///
/// No index knows when a wait began. So all that end in the future are read once at the first look and after a step
/// back. Other looks read a few, the farthest and some in turn, for a wrong clock that this process never saw.
class ClockWatch {
 public:
  static constexpr std::size_t kFew = 16;             ///< rows of a read while nothing is known of a step
  static constexpr std::size_t kPage = 200;           ///< rows of any other read, and of a transaction
  static constexpr std::size_t kMostPerLook = 20000;  ///< rows of one status: delivery goes on between two looks

  /// `clock`: the store's; null: its server's.
  explicit ClockWatch(const IClock* clock, LogSink log = {});

  /// One look, and the leases that have run out after it.
  [[nodiscard]] std::vector<ExpiredLease> expired(WaitRows& rows, std::size_t limit);
  /// IEventQueries::waits_ahead(). `lifted`: new claims have times ahead, too (positions.hpp).
  [[nodiscard]] static std::size_t count_ahead(WaitRows& rows, bool lifted = false);

 private:
  struct Round {
    Status status;
    WaitPlace place{};
    int passes{1};  ///< over all rows, still to do
  };

  bool keep_leases(WaitRows& rows, Timestamp unstepped, Timestamp now);
  void restart_waits(WaitRows& rows, Timestamp now, bool patrols);
  static std::size_t pass(WaitRows& rows, Round& round, Timestamp now);
  static std::size_t patrol(WaitRows& rows, Round& round, Timestamp now);

  bool real_time_;  ///< a clock of the caller's own may run at any speed
  LogSink log_;
  std::array<Round, 3> rounds_{{{Status::in_progress}, {Status::failed}, {Status::pending}}};
  std::optional<Timestamp> last_;
  std::chrono::steady_clock::time_point last_at_{};
  bool was_full_{false};  ///< the last look found as many expired leases as it was asked for
};

}  // namespace waybill::backends
