// Detects and repairs values in the SQLite outbox whose type differs from their column's, such as a text in `version`.
// SQLite stores whatever an application's INSERT gives it.

#include "sqlite/sqlite_types.hpp"

#include <limits>
#include <string>

#include "sql/event_row.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {

bool has_invalid_token_columns(const Statement& row) {
  constexpr int kRetryCount = 13;
  constexpr int kMaxRetryCount = 14;
  constexpr int kVersion = 23;
  using Int32Limits = std::numeric_limits<std::int32_t>;
  const auto fits = [&](int column, std::int64_t most) {
    if (row.type(column) != Statement::Type::integer) return false;
    const std::int64_t value = row.integer(column);
    return value >= Int32Limits::min() && value <= most;
  };
  return !fits(kRetryCount, Int32Limits::max() - 1) || !fits(kMaxRetryCount, Int32Limits::max()) ||
         !fits(kVersion, Int32Limits::max() - 1);
}

void repair_token_columns(Statements& statements, std::int64_t id) {
  statements.get(sql::sqlite::mend_books).add(id).run();
}

Event mended(Statements& statements, std::int64_t id) {
  repair_token_columns(statements, id);
  Event event = first_event(statements.get(sql::sqlite::find_by_id).add(id)).value_or(Event{});
  event.publish_status = Status::pending;  // The event was found claimable, even if rounding has used up its attempts.
  return event;
}

bool has_byte_numbers(Statements& statements) { return statements.integer(sql::sqlite::has_byte_numbers) != 0; }

Finding column_types_finding(Statements& statements) {
  const Query odd(statements.get(sql::sqlite::odd_types));
  if (!odd->next() || odd->integer(0) == 0) return {Finding::Level::ok, "types", "as their columns say", {}};
  return {Finding::Level::warning, "types",
          std::to_string(odd->integer(0)) + " rows, from id " + std::to_string(odd->integer(1)) +
              " on, have no whole number in publish_status or deleted (never delivered) or event_version (cut to one)",
          "set whole numbers there, and in the program that writes them"};
}

}  // namespace waybill::sqlite
