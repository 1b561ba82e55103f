#pragma once
// Counts of events by day of create_time (UTC), event type and status: what rollup() keeps and daily_stats() reads.
//
// Each event that was accepted is counted in its day once, under its status as of the rollup (dead ones are failed):
// one in the archive under the status it had, and one that was purged for ever, so that a day's numbers never shrink by
// purge or archive. Events dropped by a full buffer, and those with deleted = 1, are not counted.
//
// A rollup writes only the days whose numbers have changed. It is exact: a call, together with those that follow it
// while `more` is set, reads every event of the store and its archive.
//
// In the background, a rollup reads only the ranges of ids that show a change, and all events once a day. It may find
// an event up to a day late if its id is far below the newest, and it was written and finished between two rollups.
//
// A finished event that another program deletes, or marks deleted, stays counted as a purged one does. But events of
// the same day that come or finish before the next rollup take its place. On a server, a type of more than 64
// characters is counted under its first 47, a `~` and a hash.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "waybill/event.hpp"
#include "waybill/time.hpp"

namespace waybill {

struct DailyStatsRequest {
  std::optional<Day> from;   ///< inclusive
  std::optional<Day> until;  ///< exclusive
  std::optional<std::string> event_type;
};

struct DailyCount {
  Day day{};
  std::string event_type;
  Status status{Status::pending};
  std::uint64_t count{0};
  friend bool operator==(const DailyCount&, const DailyCount&) = default;
};

struct RollupResult {
  std::size_t days{0};  ///< whose numbers changed
  bool more{false};     ///< work is left: call again. On a busy store today changes all the time, so don't wait for 0
  friend bool operator==(const RollupResult&, const RollupResult&) = default;
};

}  // namespace waybill
