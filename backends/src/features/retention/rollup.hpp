#pragma once
// Writes the daily counts of an SQL store, and keeps the events that leave in them. upkeep/block_rollup.hpp works out
// what to write, and daily_stats.hpp tells the rule. All within a transaction.

#include <chrono>
#include <map>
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

struct StatChange {
  StatKey key;
  std::uint64_t events{0};   ///< 0: the row goes
  std::uint64_t deleted{0};  ///< So many of them have left the store unbooked, and count as purged from now on.
  bool is_visible{true};     ///< `events` differs from the stored number.
};

/// A number of the daily counts, and what a recount has found for it.
struct Recount {
  std::uint64_t stored{0};
  std::uint64_t found{0};  ///< The events that are booked as purged, and those in the store.
};
/// Returns what to write after a recount of one day. Finished events that were counted stay so, whoever deleted them.
[[nodiscard]] std::vector<StatChange> changes_of(const std::map<StatKey, Recount>& day);
/// Returns the type under which events are counted. The table of events may have been widened, unlike the counts'.
[[nodiscard]] inline std::string counted_type(const Statements& statements, std::string_view type) {
  return statements.driver().kept_name(std::string(type));
}

/// Days are numbers since 1970 in parameters and rows.
[[nodiscard]] inline std::int64_t day_number(Day day) { return day.time_since_epoch().count(); }
[[nodiscard]] inline Day day_at(const Statement& row) { return Day{std::chrono::days{row.integer(0)}}; }
[[nodiscard]] std::set<Day> days_of(Statement& statement);

/// An audit reads every row, and so finds the changes that leave no other trace. It may take several rollups.
enum class RollupAudit {
  when_due,  ///< Maintenance begins one each day.
  begin,     ///< The caller wants counts that are exact now.
  resume,    ///< That caller goes on after `more`. To begin another audit here would keep it from ever ending.
};

/// What a rollup has found out.
struct RollupPlan {
  std::int64_t cursor{0};  ///< the next one
  std::map<Day, std::vector<StatChange>> counted;
  std::set<Day> queued;                 ///< these are in the queue so far
  bool more{false};                     ///< A later call has work left.
  std::optional<std::string> blocks{};  ///< The next text of notes::kCountBlocks, if that changes.
};

/// There is nothing to write.
[[nodiscard]] bool changes_nothing(const RollupPlan& plan, std::int64_t cursor);
/// The cursor is the caller's to keep.
RollupResult write_rollup(Statements& statements, const RollupPlan& plan);
/// Of the statement `daily_stats`.
[[nodiscard]] std::vector<DailyCount> daily_counts_of(Statement& statement);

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
