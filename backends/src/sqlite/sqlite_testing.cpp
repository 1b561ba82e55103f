#include "waybill/backends/sqlite_testing.hpp"

#include "common/event_row.hpp"
#include "sqlite/sqlite_statement.hpp"

namespace waybill::testing {

void SqliteTestRelay::create_tables(sqlite3* connection) {
  sqlite::driver_of(connection).execute(sqlite_schema_sql({}), "create the tables");
}

std::vector<NewEvent> SqliteTestRelay::take_committed(sqlite3* connection) {
  // A real relay has a connection of its own, and so sees nothing of a transaction that is still open.
  if (sqlite3_get_autocommit(connection) == 0)
    throw StorageError(ErrorCode::invalid, "a transaction is still open; commit or roll back before the relay runs");
  sqlite::Statements statements(sqlite::driver_of(connection));
  const std::string pending = " WHERE publish_status = 0 AND deleted = 0";
  std::vector<NewEvent> events;
  const auto rows = statements.prepare("SELECT {columns} FROM biz_outbox_event" + pending + " ORDER BY id");
  // The time of creation is left to the relay's clock.
  for (const Event& row : rows_of(*rows, backends::read_event))
    events.push_back({row, row.max_retry_count, row.next_retry_time, std::nullopt, row.id});
  statements.driver().execute("UPDATE biz_outbox_event SET publish_status = 2" + pending, "take the events");
  return events;
}

}  // namespace waybill::testing
