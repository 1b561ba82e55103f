#include "features/retention/rollup.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "sql/counters.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {

// A finished event that is sent again only changes its status, so it is missing from the finished ones but not from the
// day's total. An unfinished one that is dropped is missing from the total, but not from the finished ones. Only what
// is missing from both was deleted.
std::vector<StatChange> changes_of(const std::map<StatKey, Recount>& day) {
  std::int64_t missing = 0;
  std::int64_t missing_finished = 0;
  for (const auto& [key, one] : day) {
    const auto fewer = static_cast<std::int64_t>(one.stored - one.found);
    missing += fewer;
    if (is_final(key.second)) missing_finished += fewer;
  }
  auto deleted = static_cast<std::uint64_t>(std::max<std::int64_t>(std::min(missing, missing_finished), 0));
  std::vector<StatChange> changes;
  for (const auto& [key, one] : day) {
    if (one.found == one.stored) continue;
    const std::uint64_t kept =
        is_final(key.second) && one.found < one.stored ? std::min(deleted, one.stored - one.found) : 0;
    deleted -= kept;
    changes.push_back({key, one.found + kept, kept, one.found + kept != one.stored});
  }
  return changes;
}

bool changes_nothing(const RollupPlan& plan, std::int64_t cursor) {
  const bool none_written = std::all_of(plan.counted.begin(), plan.counted.end(), [&](const auto& counted) {
    return counted.second.empty() && !plan.queued.contains(counted.first);
  });
  return none_written && !plan.blocks && plan.cursor == cursor;
}

RollupResult write_rollup(Statements& statements, const RollupPlan& plan) {
  RollupResult result;
  for (const auto& [day, changes] : plan.counted) {
    for (const StatChange& change : changes) {
      if (change.deleted != 0) add_purged(statements, day, change.key, change.deleted);
      if (!change.is_visible) continue;
      Statement& row = statements.named(change.events == 0 ? "drop_stat" : "set_stat");
      row.add(day_number(day), change.key.first, change.key.second);
      if (change.events != 0) row.add(change.events).add_now();
      row.run();
    }
    if (plan.queued.count(day) != 0) statements.named("unqueue_day").add(day_number(day)).run();
    if (std::any_of(changes.begin(), changes.end(), std::mem_fn(&StatChange::is_visible))) ++result.days;
  }
  if (plan.blocks)
    statements.set_note(note_name(statements, statements.texts().scope, notes::kCountBlocks), *plan.blocks);
  result.more = plan.more;
  return result;
}

}  // namespace waybill::backends
