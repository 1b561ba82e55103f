#pragma once
// The rollup of background maintenance, which reads only the blocks of ids that may have changed.
// docs/contributing/retention.md lists how it learns of each kind of change. No writer has to know of the blocks.

#include "common/rollup.hpp"
#include "common/table.hpp"

namespace waybill::backends {

/// Reads only, as plan_rollup() does. No purge or rollup may show while it runs: use one snapshot, or lock them out.
[[nodiscard]] RollupPlan plan_rollup_by_blocks(Table& table, Timestamp now, std::int64_t cursor, std::size_t limit);
/// Returns how many rows the next such rollup will read even if nothing changes, going by the note of the last one.
[[nodiscard]] std::int64_t rows_of_each_rollup(std::string_view note, Timestamp now);

}  // namespace waybill::backends
