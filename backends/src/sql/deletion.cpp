#include "sql/deletion.hpp"

#include "sql/counters.hpp"
#include "sql/owed_events.hpp"

namespace waybill::backends {
namespace {

DailyCount count_at(const Statement& row) {
  return {day_at(row), std::string(row.text(1)), static_cast<Status>(row.integer(2)), row.count(3)};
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

void add_purged(Statements& statements, Day day, const StatKey& key, std::uint64_t events) {
  statements.named("book_purged").add(day_number(day), key.first, key.second, events).add_now().run();
}

std::set<Day> days_of(Statement& statement) {
  const std::vector<Day> days = rows_of(statement, day_at);
  return {days.begin(), days.end()};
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
