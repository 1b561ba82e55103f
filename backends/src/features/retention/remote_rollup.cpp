// Brings the daily counts of events up to date (a rollup) on a database server. rollup.hpp and
// block_rollup.hpp work out the changes. This file supplies the locking.
//
// The "cursor" is the event id up to which earlier rollups have looked. It is kept in a row of waybill_counter, and the
// lock on that row keeps rollups and purges from running at the same time.

#include "features/retention/block_rollup.hpp"
#include "features/retention/rollup.hpp"
#include "sql/counters.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

constexpr std::string_view kRollupCursorCounterName = "rollup_cursor";

/// Sets the cursor by adding to its counter. The counter is signed and ids may be unsigned, so a step across 2^63 may
/// overflow a single addition.
void move_rollup_cursor(Statements& statements, std::int64_t from, std::int64_t to) {
  const bool across = from >= 0 && to < 0;
  if (across) add_to_counter(statements, kRollupCursorCounterName, -from);
  add_to_counter(statements, kRollupCursorCounterName, across ? to : to - from);
}

}  // namespace

// Adding 0 locks the counter's row, and creates it if it is missing.
std::int64_t lock_rollup_cursor(Statements& statements) {
  add_to_counter(statements, kRollupCursorCounterName, 0);
  return counter(statements, kRollupCursorCounterName);
}

RollupResult roll_up(Store& store, std::size_t limit, backends::RollupAudit audit) {
  const Timestamp now = store.now();
  return store.write_idempotent("rollup", [&] {
    Statements& statements = store.table().require(backends::Table::Use::daily_counts);
    const std::int64_t cursor = lock_rollup_cursor(statements);
    const backends::RollupPlan plan = backends::plan_rollup(store.table(), now, cursor, limit, audit);
    const RollupResult result = backends::write_rollup(statements, plan);
    if (plan.cursor != cursor) move_rollup_cursor(statements, cursor, plan.cursor);
    return result;
  });
}

}  // namespace waybill::remote
