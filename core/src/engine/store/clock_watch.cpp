// Implements ClockWatch, which restarts stored leases and retry times (both called "waits") when the clock is set. A
// wait is stored as the time at which it ends, so a step of the clock would otherwise stretch it or cut it short.
//
// After a step back, a wait seems to have begun in the future, and it is restarted now with its original length. After
// a step forward, the leases that still held get back the time that they had left. Each WaitScanProgress (`round`)
// covers the waits of one status. It reads them all while `full_scans_left` is above 0, and otherwise only samples.

#include "core/internal/clock_watch.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "core/internal/periodic_task.hpp"

namespace waybill {
namespace {

/// Returns the length of a wait that began in the future, or nullopt. An untrustworthy time of change is ignored.
std::optional<Duration> trusted_wait_length(WaitRows& rows, StoredWait row, Timestamp now) {
  if (!length_if_ahead(row.wait, now)) return std::nullopt;
  if (!rows.trusts_change_time(row, now)) row.wait.changed.reset();
  return length_if_ahead(row.wait, now);
}

StoredWait restarted_wait(StoredWait row, Timestamp now, Duration length) {
  row.wait.end = now + length;
  row.wait.changed = now;
  // An event in progress keeps its claim time, which is its position in the order of publication.
  if (row.wait.status != Status::in_progress && row.wait.claimed > now) row.wait.claimed = now;
  return row;
}

std::size_t restart_future_waits(WaitRows& rows, std::span<const StoredWait> page, Timestamp earlier) {
  const auto seems_ahead = [&](const StoredWait& row) { return length_if_ahead(row.wait, earlier).has_value(); };
  if (std::none_of(page.begin(), page.end(), seems_ahead)) return 0;
  const Timestamp now = rows.now();  // Others may have written since the check began.
  std::vector<StoredWait> restarts;
  for (const StoredWait& row : page)
    if (const auto length = trusted_wait_length(rows, row, now)) restarts.push_back(restarted_wait(row, now, *length));
  return restarts.empty() ? 0 : rows.restart(restarts);
}

/// Passes the waits from `place` on to `use`, as many as one check may read. Returns true at the end of them.
template <class Use>
bool for_each_page_of_waits(WaitRows& rows, Status status, Timestamp after, WaitIndexPosition& place, Use use) {
  const std::size_t most = rows.is_indexed(status) ? ClockWatch::kWaitsPerPage : ClockWatch::kMaxWaitsPerCheck;
  for (std::size_t read = 0; read < ClockWatch::kMaxWaitsPerCheck; read += most) {
    const std::vector<StoredWait> waits = rows.read(status, after, place, most);
    for (std::size_t at = 0; at < waits.size(); at += ClockWatch::kWaitsPerPage)
      use(std::span(waits).subspan(at, std::min(ClockWatch::kWaitsPerPage, waits.size() - at)));
    if (waits.size() < most) return true;
    place = waits.back().index_position;
  }
  return false;
}

}  // namespace

ClockWatch::ClockWatch(const IClock* clock, LogSink log)
    : uses_real_clock_(clock == nullptr || dynamic_cast<const SystemClock*>(clock) != nullptr), log_(std::move(log)) {}

std::vector<ExpiredLease> ClockWatch::expired(WaitRows& rows, std::size_t limit) {
  // The leases are read before the clock, so that a step that ended them is seen.
  std::vector<ExpiredLease> leases = rows.list_expired_leases(limit);
  const Timestamp now = rows.now();
  const ClockReading clock =
      clock_step_detector_.read(now, uses_real_clock_ ? std::optional(steady_time()) : std::nullopt);
  // Two passes are needed: the caller may hold outcomes from before the step, and settle them after this check.
  if (clock.has_stepped_back())
    for (WaitScanProgress& round : status_scans_) round = {round.status, {}, 2};
  try {
    if (clock.has_stepped_forward() && extend_leases_after_step(rows, clock)) leases = rows.list_expired_leases(limit);
    clock_step_detector_.accept();
    // While many leases are being recovered, checks follow each other closely, and each sample could read all of them.
    const bool is_full = leases.size() == limit;
    const bool recovers_many = std::exchange(reached_expired_limit_, is_full) && is_full && uses_real_clock_;
    restart_waits(rows, now, !recovers_many);
  } catch (const StorageError& error) {
    // Delivery frees space, so it must go on. The next check tries again.
    if (error.code() != ErrorCode::full) throw;
  }
  return leases;
}

// Extends the leases that held before a step forward, which would otherwise end while their owners are still
// delivering. Returns whether there were any, in which case the expired leases must be listed again.
bool ClockWatch::extend_leases_after_step(WaitRows& rows, const ClockReading& clock) {
  bool any = false;
  WaitIndexPosition place;
  (void)for_each_page_of_waits(
      rows, Status::in_progress, clock.unstepped, place, [&](std::span<const StoredWait> page) {
        any = true;  // The step counts even if another worker has extended the leases already.
        std::vector<StoredWait> restarts;
        for (const StoredWait& row : page) {
          const std::optional<Lease> lease =
              Lease{row.wait.changed.value_or(Timestamp{}), row.wait.end}.corrected(clock);
          if (lease && lease->until > row.wait.end && lease->until < WaitIndexPosition{}.ends_at)
            restarts.push_back(restarted_wait(row, lease->since, lease->until - lease->since));
        }
        if (!restarts.empty()) (void)rows.restart(restarts);
      });
  return any;
}

void ClockWatch::restart_waits(WaitRows& rows, Timestamp now, bool checks_samples) {
  std::size_t restarted = 0;
  if (is_first_check_) restarted = restart_future_waits(rows, rows.read(Status::pending, now, {}, kWaitsPerPage), now);
  is_first_check_ = false;
  for (WaitScanProgress& round : status_scans_)
    if (checks_samples && round.full_scans_left == 0) restarted += check_sampled_waits(rows, round, now);
  // One wait from the future suggests that there are more, so all of them are read.
  for (WaitScanProgress& round : status_scans_)
    if (restarted > 0 && round.full_scans_left == 0) round = {round.status, {}, 1};
  for (WaitScanProgress& round : status_scans_)
    if (round.full_scans_left > 0) restarted += check_all_waits(rows, round, now);
  if (restarted > 0 && log_)
    log_(LogLevel::warning, "the clock was set back: the lease or retry time of " + std::to_string(restarted) +
                                (restarted == 1 ? " event" : " events") + " began in the future, and begins again now");
}

std::size_t ClockWatch::check_all_waits(WaitRows& rows, WaitScanProgress& round, Timestamp now) {
  std::size_t restarted = 0;
  const auto use = [&](std::span<const StoredWait> page) { restarted += restart_future_waits(rows, page, now); };
  if (for_each_page_of_waits(rows, round.status, now, round.resume_position, use))
    round = {round.status, {}, round.full_scans_left - 1};
  return restarted;
}

// Checks the waits that end last, where a step back shows first, and then the next few of a rotation through the rest.
// Returns how many it has restarted.
std::size_t ClockWatch::check_sampled_waits(WaitRows& rows, WaitScanProgress& round, Timestamp now) {
  const std::vector<StoredWait> farthest = rows.read(round.status, now, {}, kSampleRows);
  const std::size_t restarted = restart_future_waits(rows, farthest, now);
  if (restarted > 0 || farthest.size() < kSampleRows) return restarted;
  const std::vector<StoredWait> in_turn = rows.read(round.status, now, round.resume_position, kSampleRows);
  round.resume_position = (in_turn.size() < kSampleRows ? farthest : in_turn).back().index_position;
  return restart_future_waits(rows, in_turn, now);
}

// Counts the waits that began in the future, and the events in progress that were claimed in the future. The latter are
// left out if `lifted` is set, which says that claims are dated ahead on purpose, to keep the order of a replay.
std::size_t ClockWatch::count_ahead(WaitRows& rows, bool lifted) {
  std::size_t count = 0;
  for (const Status status : {Status::in_progress, Status::failed, Status::pending}) {
    WaitIndexPosition place;
    (void)for_each_page_of_waits(rows, status, rows.now(), place, [&](std::span<const StoredWait> page) {
      const Timestamp now = rows.now();
      for (const StoredWait& row : page)
        if ((status == Status::in_progress && !lifted && is_ahead(row.wait.claimed, now)) ||
            trusted_wait_length(rows, row, now))
          ++count;
    });
  }
  return count;
}

}  // namespace waybill
