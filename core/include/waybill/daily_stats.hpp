#pragma once
// Counts of events by day of create_time (UTC), event type and status: what rollup() keeps and daily_stats() reads.
//
// Each event that was accepted is counted in its day once, under its status as of the rollup (dead ones are failed):
// one in the archive under the status it had, and one that was purged for ever, so that a day's numbers never shrink by
// purge or archive. Events dropped by a full buffer, and those with deleted = 1, are not counted.
//
// Which days a rollup counts again:
//  - days of events whose id is higher than any seen before, whatever create_time they bring: a late insert;
//  - days whose unfinished events (pending, in progress, failed) are not as they were counted, by type and status: one
//    of them was claimed, delivered, requeued, cancelled or dropped. They are few and have indexes of their own;
//  - days that have more events than were counted. These are the events with a lower id, from a transaction that
//    committed late or a program that gives ids itself. To find them takes a pass over an index of all events, so only
//    a call that does not follow one with `more` looks for them.
// Nothing else can change a number, except IEventRepository::make_due(), which has its days counted again. A day all of
// whose events are finished or dead is therefore left alone, however many they are, until one of these brings it back.
//
// In the background, a rollup reads only the changed parts of those days. It may find an event up to a day late if its
// id is far below the newest, and it was written and finished between two rollups.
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
  bool more{false};     ///< days are left: call again. On a busy store today changes all the time, so don't wait for 0
  friend bool operator==(const RollupResult&, const RollupResult&) = default;
};

}  // namespace waybill
