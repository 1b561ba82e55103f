// The daily counts in an SQLite file.

#include "features/retention/block_rollup.hpp"
#include "features/retention/rollup.hpp"
#include "sql/counters.hpp"
#include "sqlite/sqlite_operations.hpp"

namespace waybill::sqlite {
namespace {

/// What a rollup has seen, and what tells that nobody has changed the counts meanwhile.
struct RollupLook {
  std::int64_t turn{0};
  std::int64_t cursor{0};
  backends::RollupPlan plan;
};

/// Within one snapshot.
RollupLook look_for_rollup(Store& store, std::size_t limit, backends::RollupAudit audit) {
  Statements& statements = store.table().upkeep();
  RollupLook look;
  look.turn = counter(statements, "rollup_turn");
  look.cursor = counter(statements, "rollup_cursor");
  look.plan = backends::plan_rollup(store.table(), store.now(), look.cursor, limit, audit);
  return look;
}

/// Within a write transaction; nullopt, and nothing was written, when somebody has been there since the look.
std::optional<RollupResult> keep_rollup(Statements& statements, const RollupLook& look) {
  if (counter(statements, "rollup_turn") != look.turn) return std::nullopt;
  const RollupResult result = backends::write_rollup(statements, look.plan);
  add_to_counter(statements, "rollup_cursor", look.plan.cursor - look.cursor);
  add_to_counter(statements, "rollup_turn", 1);
  return result;
}

}  // namespace

// To count many events takes a while, so it is done without the write lock first. Should others keep changing
// the counts meanwhile (a purge at work, say), it is done under the lock: soon when that is quick, else only after a
// long time.
RollupResult roll_up(Store& store, std::size_t limit, backends::RollupAudit audit) {
  constexpr int kLooksWithoutLock = 3;
  constexpr std::chrono::milliseconds kQuickLook{50};
  constexpr std::chrono::minutes kLongTime{1};
  store.guarded("rollup", [&] { (void)store.table().require(backends::Table::Use::daily_counts); });
  const auto begun = std::chrono::steady_clock::now();
  for (int look = 1;; ++look) {
    const RollupLook seen = store.read("rollup", [&] { return look_for_rollup(store, limit, audit); });
    if (backends::changes_nothing(seen.plan, seen.cursor)) return {0, seen.plan.more};
    const auto kept = store.write("rollup", [&] { return keep_rollup(store.table().upkeep(), seen); });
    if (kept) return *kept;
    if (audit == backends::RollupAudit::when_due) return {0, true};  // Maintenance comes back by itself.
    const auto took = std::chrono::steady_clock::now() - begun;
    if (look >= kLooksWithoutLock && (took < look * kQuickLook || took > kLongTime)) break;
  }
  return store.write("rollup",
                     [&] { return keep_rollup(store.table().upkeep(), look_for_rollup(store, limit, audit)).value(); });
}

}  // namespace waybill::sqlite
