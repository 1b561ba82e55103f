// Fills SQLite files with up to millions of rows by SQL, for the benchmarks that need a large table.

#include "measures/fixture.hpp"

#include <chrono>

#include "baselines/sqlite_handle.hpp"
#include "interrupt.hpp"
#include "process.hpp"
#include "samples.hpp"
#include "workspace.hpp"

namespace waybill::bench {
namespace {

// Inserts a row for each number x from ?1 to ?2. ?3 is a time in microseconds, and ?4 the padding of the payload, which
// has the same form as in samples.cpp. The multiplicative hash scatters consecutive rows over 100,000 aggregates.
constexpr const char* kFillTableSql = R"sql(
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel,
    topic, event_payload, publish_status, retry_count, next_retry_time, last_publish_time, published_time, fail_reason,
    version, create_time, update_time)
WITH RECURSIVE n(x) AS (SELECT ?1 UNION ALL SELECT x + 1 FROM n WHERE x < ?2)
SELECT printf('EVT%017d', x), 'ORDER', printf('order-%d', x * 2654435761 % 4294967296 % 100000),
    'ORDER_CREATED', 'order-service', 'MQ', 'order.created',
    printf('{"order":"EVT%017d","customer":%d,"total_cents":%d,"currency":"EUR","paid":true,"note":"%s"}', x,
           10000 + x * 7919 % 90000, 10000 + x * 104729 % 90000, ?4),
    %STATE%, ?3 + x, ?3 + x
FROM n
)sql";

/// Replaces %STATE% by the columns from publish_status to version. The statuses are 0 for pending and 2 for succeeded.
std::string insert_sql(RowKind kind) {
  constexpr std::string_view kMark = "%STATE%";
  const char* state =
      kind == RowKind::finished ? "2, 0, NULL, ?3 + x, ?3 + x, NULL, 1" : "0, 0, NULL, NULL, NULL, NULL, 0";
  std::string sql = kFillTableSql;
  return sql.replace(sql.find(kMark), kMark.size(), state);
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
  bind(insert.get(), 4, std::string_view(note));
  const int code = sqlite3_step(insert.get());
  check_interrupt();
  require_ok(database, code == SQLITE_DONE);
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

}  // namespace waybill::bench
