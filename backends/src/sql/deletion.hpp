#pragma once
// Deletes finished events, and books them in the daily counts, which outlive them. A purge does so, but also a full
// buffer and a delivery that deletes its rows. All within a transaction.

#include <chrono>
#include <set>

#include "sql/statements.hpp"
#include "waybill/daily_stats.hpp"
#include "waybill/published.hpp"

namespace waybill::backends {

/// For {table}.
inline constexpr const char* kMainTable = "biz_outbox_event";
inline constexpr const char* kArchiveTable = "biz_outbox_event_archive";
enum class EventTable { main, archive };

/// Type and status.
using StatKey = std::pair<std::string, Status>;

/// Returns the type under which events are counted. The table of events may have been widened, unlike the counts'.
[[nodiscard]] inline std::string counted_type(const Statements& statements, std::string_view type) {
  return statements.driver().kept_name(std::string(type));
}

/// Days are numbers since 1970 in parameters and rows.
[[nodiscard]] inline std::int64_t day_number(Day day) { return day.time_since_epoch().count(); }
[[nodiscard]] inline Day day_at(const Statement& row) { return Day{std::chrono::days{row.integer(0)}}; }
[[nodiscard]] std::set<Day> days_of(Statement& statement);
/// Of the statement `daily_stats`.
[[nodiscard]] std::vector<DailyCount> daily_counts_of(Statement& statement);
/// Adds to the events of that day that have left the store.
void add_purged(Statements& statements, Day day, const StatKey& key, std::uint64_t events);

/// Has the days of these events counted again, because finished ones among them have changed.
void queue_days_of(Statements& statements, std::span<const std::int64_t> ids);
/// Before finished events leave their table: a replay tells who asks for them, and subscriptions forget their ids.
void note_gone(Statements& statements, std::span<const std::int64_t> ids);
/// Removes finished events for good, even if the daily counts can't be written. `cursor` is the rollup's.
void purge_rows(Statements& statements, EventTable table, std::int64_t cursor, std::span<const std::int64_t> ids);
/// Does the same for delivered events whose rows still say pending. `last` is the latest of their replay positions.
void purge_delivered_rows(Statements& statements, std::int64_t cursor, std::span<const std::int64_t> ids,
                          const Position& last);

}  // namespace waybill::backends
