#pragma once
// The daily counts in an SQLite file.

#include <map>
#include <optional>
#include <vector>

#include "common/rollup.hpp"
#include "sqlite/sqlite_statement.hpp"

namespace waybill::sqlite {

enum class EventTable { main, archive };

/// Within a write transaction, before finished events leave the outbox: published() tells who asks for them.
void note_gone(Statements& statements, const std::vector<std::int64_t>& ids);

/// Within a write transaction: removes finished events for good, and books them.
void purge_rows(Statements& statements, EventTable table, const std::vector<std::int64_t>& ids, Timestamp now);

/// Where the events of a day are, in a table without the index of days.
struct IdRange {
  std::int64_t first{0};
  std::int64_t last{0};
};
using DayRanges = std::map<Day, IdRange>;

/// What a rollup has seen, and what tells that nobody has changed the counts meanwhile.
struct RollupLook {
  std::int64_t turn{0};
  std::int64_t cursor{0};
  backends::RollupPlan plan;
  std::optional<DayRanges> widened;  ///< by new events; nullopt: the index is there
};

/// Within one snapshot.
[[nodiscard]] RollupLook look_for_rollup(Statements& statements, std::size_t limit);
/// Within a write transaction; nullopt, and nothing was written, when somebody has been there since the look.
[[nodiscard]] std::optional<RollupResult> keep_rollup(Statements& statements, const RollupLook& look, Timestamp now);

[[nodiscard]] std::vector<DailyCount> read_daily_stats(Statements& statements, const DailyStatsRequest& request);

}  // namespace waybill::sqlite
