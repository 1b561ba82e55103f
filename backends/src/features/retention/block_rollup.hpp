#pragma once
// Brings the daily counts of events up to date (a rollup). Except in an audit, it reads only the blocks of ids that may
// have changed since the last rollup. docs/contributing/retention.md lists how it detects each kind of change.

#include "features/retention/rollup.hpp"
#include "sql/table.hpp"

namespace waybill::backends {

/// Returns the changes to the daily counts for at most `limit` days, and writes nothing. It must not see the effects of
/// a concurrent purge or rollup, so run it in one snapshot, or hold the lock that keeps them out.
[[nodiscard]] RollupPlan plan_rollup(Table& table, Timestamp now, std::int64_t cursor, std::size_t limit,
                                     RollupAudit audit);
/// Returns how many rows the next rollup will read even if nothing changes. `note` is the text that the last
/// rollup saved.
[[nodiscard]] std::int64_t rows_reread_per_rollup(std::string_view note, Timestamp now);

}  // namespace waybill::backends
