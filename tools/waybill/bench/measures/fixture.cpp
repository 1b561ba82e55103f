// Fills SQLite files with up to millions of rows by SQL, for the benchmarks that need a large table.

#include "measures/fixture.hpp"

#include <chrono>

#include "baselines/naive.hpp"
#include "baselines/sqlite_handle.hpp"
#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {
namespace {

// Inserts a row for each number x from ?1 to ?2. ?3 is a time in microseconds, ?4 the number of blocked aggregates, and
// ?5 the padding of the payload, which has the same form as in samples.cpp. insert_sql() replaces %AGGREGATE% by an
// expression for aggregate_id, and %STATE% by the result of status_columns_sql().
constexpr const char* kFillTableSql = R"sql(
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel,
    topic, event_payload, publish_status, retry_count, next_retry_time, last_publish_time, published_time, fail_reason,
    version, create_time, update_time)
WITH RECURSIVE n(x) AS (SELECT ?1 UNION ALL SELECT x + 1 FROM n WHERE x < ?2)
SELECT printf('EVT%017d', x), 'ORDER', %AGGREGATE%, 'ORDER_CREATED', 'order-service', 'MQ', 'order.created',
    printf('{"order":"EVT%017d","customer":%d,"total_cents":%d,"currency":"EUR","paid":true,"note":"%s"}', x,
           10000 + x * 7919 % 90000, 10000 + x * 104729 % 90000, ?5),
    %STATE%, ?3 + x, ?3 + x
FROM n
)sql";

/// Returns SQL for publish_status, retry_count, next_retry_time, last_publish_time, published_time, fail_reason and
/// version. The statuses are 0 for pending, 2 for succeeded and 3 for failed. A `not_yet_due` row is due a day after
/// ?3: even ones are scheduled events, and odd ones wait for a retry.
const char* status_columns_sql(RowKind kind) {
  switch (kind) {
    case RowKind::finished:
      return "2, 0, NULL, ?3 + x, ?3 + x, NULL, 1";
    case RowKind::pending:
    case RowKind::behind_dead_head:
      return "0, 0, NULL, NULL, NULL, NULL, 0";
    case RowKind::dead:
    case RowKind::dead_head:
      return "3, 5, NULL, ?3 + x, NULL, 'HTTP 503', 5";
    case RowKind::not_yet_due:
      return "CASE x % 2 WHEN 0 THEN 0 ELSE 3 END, x % 2, ?3 + 86400000000 + x, NULL, NULL, NULL, x % 2";
  }
  return "";
}

std::string replace_placeholder(std::string text, const std::string& mark, const std::string& by) {
  return text.replace(text.find(mark), mark.size(), by);
}

std::string insert_sql(RowKind kind) {
  const bool blocked = kind == RowKind::behind_dead_head || kind == RowKind::dead_head;
  // The multiplicative hash scatters consecutive rows over 100,000 aggregates.
  const char* aggregate =
      blocked ? "printf('blocked-%d', x % ?4)" : "printf('order-%d', x * 2654435761 % 4294967296 % 100000)";
  return replace_placeholder(replace_placeholder(kFillTableSql, "%AGGREGATE%", aggregate), "%STATE%",
                             status_columns_sql(kind));
}

/// Returns the filler that makes a payload exactly kPayloadBytes long.
std::string payload_padding() {
  const std::size_t fixed = EventGenerator(kFirstSampleNumber).next_event().event_payload.find("\"note\":\"") + 8;
  return std::string(kPayloadBytes - 2 - fixed, 'n');
}

void insert_rows(sqlite3* database, const FixtureRows& rows) {
  const Statement insert = prepare(database, insert_sql(rows.kind));
  const std::string note = payload_padding();
  bind(insert.get(), 1, static_cast<std::int64_t>(rows.first_row_number));
  bind(insert.get(), 2, static_cast<std::int64_t>(rows.first_row_number + rows.count - 1));
  bind(insert.get(), 3, now_microseconds() - Duration{rows.age}.count());
  if (sqlite3_bind_parameter_count(insert.get()) >= 4)
    bind(insert.get(), 4, static_cast<std::int64_t>(rows.blocked_aggregates));
  bind(insert.get(), 5, std::string_view(note));
  const int code = sqlite3_step(insert.get());
  check_interrupt();
  require_ok(database, code == SQLITE_DONE);
}

void fill_all_history_files(Context& context, const FixtureRows& rows, const std::string& what) {
  context.progress("writing " + std::to_string(rows.count) + " " + what + " rows");
  fill(context.history_stores->waybill_file, rows);
  fill(context.history_stores->baseline_file, rows);
}

}  // namespace

void fill(const std::filesystem::path& file, const FixtureRows& rows) {
  {
    const Database database = open_database(file);
    execute(database.get(), "PRAGMA journal_mode=OFF");
    execute(database.get(), "PRAGMA synchronous=OFF");
    execute(database.get(), "PRAGMA cache_size=-262144");
    sqlite3_progress_handler(
        database.get(), 100'000, [](void*) { return interrupted() ? 1 : 0; }, nullptr);
    insert_rows(database.get(), rows);
    sqlite3_progress_handler(database.get(), 0, nullptr, nullptr);
    execute(database.get(), "PRAGMA journal_mode=WAL");
  }
  sync_file(file);
}

/// Returns a store for Waybill and one for the baseline, both with the same finished rows. They are built on first use
/// and kept for the whole run. Dead, future and pending rows are added the first time that a caller asks for them.
const ComparedStoreFiles& stores_with_history(Context& context, bool has_unfinished_rows) {
  const WorkloadSizes& sizes = context.sizes;
  constexpr std::uint64_t kBytesPerRow = 1000;  // The size includes index entries, both WALs and a margin.
  std::uint64_t number = 1;
  if (!context.history_stores) {
    context.workspace.require_free_space(2 * kBytesPerRow *
                                         (sizes.finished_rows + (has_unfinished_rows ? sizes.pending_rows : 0)));
    ComparedStoreFiles files{context.new_store("history-ours"), context.workspace.unique_path("history-naive")};
    NaiveLoop::create(files.baseline_file);
    context.history_stores = files;
    fill_all_history_files(context, {RowKind::finished, number, sizes.finished_rows}, "finished");
  }
  number += sizes.finished_rows;
  if (has_unfinished_rows && !context.history_stores->has_unfinished_rows) {
    context.workspace.require_free_space(2 * kBytesPerRow * sizes.pending_rows);
    fill_all_history_files(context, {RowKind::dead, number, sizes.dead_rows}, "dead");
    number += sizes.dead_rows;
    fill_all_history_files(context, {RowKind::not_yet_due, number, sizes.not_yet_due_rows}, "future");
    number += sizes.not_yet_due_rows;
    fill_all_history_files(context, {RowKind::pending, number, sizes.pending_rows}, "pending");
    context.history_stores->has_unfinished_rows = true;
  }
  return *context.history_stores;
}

}  // namespace waybill::bench
