#include "features/retention/rollup.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {
namespace {

DailyCount count_at(const Statement& row) {
  return {day_at(row), std::string(row.text(1)), static_cast<Status>(row.integer(2)), row.count(3)};
}

void add_purged(Statements& statements, Day day, const StatKey& key, std::uint64_t events) {
  statements.named("book_purged").add(day_number(day), key.first, key.second, events).add_now().run();
}

// A table that grows without end does harm, and a gap in the statistics does not. The rollup meets the same error, and
// reports it. Once that is mended, it takes these events for deleted ones.
void book_purged(Statements& statements, const char* table, std::int64_t cursor, const IdPart& part,
                 std::optional<Status> as = std::nullopt) {
  tolerating({ErrorCode::schema, ErrorCode::denied, ErrorCode::invalid}, [&] {
    Statement& groups = part.bind(statements.get_for(part, statements.text("purge_counts"), table));
    const auto read = [](const Statement& row) { return std::pair{count_at(row), row.integer(4)}; };
    for (const auto& [group, highest_id] : rows_of(groups, read)) {
      const auto& [day, type, status, events] = group;
      add_purged(statements, day, {counted_type(statements, type), as.value_or(status)}, events);
      // A day that has events from behind the cursor was perhaps not counted yet.
      if (statements.driver().id_before(cursor, highest_id)) statements.named("queue_day").add(day_number(day)).run();
    }
  });
}

// On MySQL, the count as a LIMIT keeps the DELETE of a range from waiting for the lock of the row behind it.
void delete_part(Statements& statements, EventTable table, const IdPart& part) {
  const bool archived = table == EventTable::archive;
  const std::string_view text = statements.text(archived ? "purge_archived" : "delete_rows");
  if (statements.driver().list_places)
    part.bind(statements.get_for(part, text)).add(part.ids.size()).run();
  else if (part.is_range)
    part.bind(statements.get_on(statements.text("delete_range"), archived ? kArchiveTable : kMainTable)).run();
  else
    statements.remove(text, part.ids);
}

}  // namespace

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

std::set<Day> days_of(Statement& statement) {
  const std::vector<Day> days = rows_of(statement, day_at);
  return {days.begin(), days.end()};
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

std::vector<DailyCount> daily_counts_of(Statement& statement) { return rows_of(statement, count_at); }

void queue_days_of(Statements& statements, std::span<const std::int64_t> ids) {
  in_parts(ids, [&](std::span<const std::int64_t> part) {
    Statement& groups = statements.named_list("purge_counts", part.size(), kMainTable).add_list(part);
    for (const Day day : days_of(groups)) statements.named("queue_day").add(day_number(day)).run();
  });
}

void note_gone(Statements& statements, std::span<const std::int64_t> ids) {
  erase_marks(statements, ids);
  if (!statements.texts().is_outbox()) return;  // the only one that is replayed
  for (const IdPart& part : id_parts(ids)) part.bind(statements.get_for(part, statements.text("note_gone"))).run();
}

void purge_rows(Statements& statements, EventTable table, std::int64_t cursor, std::span<const std::int64_t> ids) {
  const bool archived = table == EventTable::archive;
  for (const IdPart& part : id_parts(ids)) {
    if (!archived) note_gone(statements, part.ids);
    book_purged(statements, archived ? kArchiveTable : kMainTable, cursor, part);
    delete_part(statements, table, part);
  }
}

void purge_delivered_rows(Statements& statements, std::int64_t cursor, std::span<const std::int64_t> ids,
                          const Position& last) {
  statements.named("note_gone_at").add(last.time.time_since_epoch().count()).add_id(last.id).run();
  for (const IdPart& part : id_parts(ids)) {
    book_purged(statements, kMainTable, cursor, part, Status::succeeded);
    delete_part(statements, EventTable::main, part);
  }
}

}  // namespace waybill::backends
