#pragma once
// The rollup of background maintenance, which reads only the blocks of ids that may have changed.
// docs/contributing/retention.md lists how it learns of each kind of change. No writer has to know of the blocks.

#include "common/rollup.hpp"
#include "common/table.hpp"

namespace waybill::backends {

/// Reads only, as plan_rollup() does. No purge or rollup may show while it runs: use one snapshot, or lock them out.
[[nodiscard]] RollupPlan plan_rollup_by_blocks(Table& table, Timestamp now, std::int64_t cursor, std::size_t limit);

}  // namespace waybill::backends
