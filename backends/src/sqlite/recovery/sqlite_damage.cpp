#include "sqlite/recovery/sqlite_damage.hpp"

#include "common/backups.hpp"
#include "common/schema/drift.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

// The pragmas also report values that break a constraint. Those are no damage to the file, and SQLite 3.40 reports some
// that are not there, in tables WITHOUT ROWID. Bad pages come first.
std::string damage_by_pragma(Statements& statements, Check check) {
  const std::string first = first_text(statements.get("PRAGMA quick_check(1)")).value_or("");
  if (first.starts_with("*** in database")) return first.substr(first.find('\n') + 1);
  if (check == Check::quick) return {};
  for (const Query found(statements.get("PRAGMA integrity_check(1000000000)")); found->next();)
    for (const char* sign : {" from index ", " in index "})  // Not a virtual table's, whose rows are the application's.
      if (found->text(0).find(sign) != std::string_view::npos) return std::string(found->text(0));
  return {};
}

}  // namespace

std::string find_damage(Connection& connection, Check check) {
  if (is_cut_within_a_page(connection)) return "the file ends within a page";
  if (check == Check::quick && length_of(connection.real_path()) > kLargestCheck) return {};
  // An index may need a collation that only the application has.
  std::string damage =
      backends::tolerating({ErrorCode::schema}, [&] { return damage_by_pragma(connection.statements(), check); });
  if (!damage.empty()) return damage;
  for (const std::string_view table : backends::kTablesOfEvents)
    if (!zeroed_events(connection.statements(), table).empty()) return "an event ends in a page of zeros";
  return {};
}

// SQLite reads zeros for the rest of that page. Beside a WAL, a checkpoint may be under way or have been interrupted.
bool is_cut_within_a_page(Connection& connection) {
  const std::int64_t length = length_of(connection.real_path());
  const std::int64_t page = connection.statements().integer("PRAGMA page_size");
  return length % page != 0 && length < page * connection.statements().integer("PRAGMA page_count") &&
         connection.wal_bytes() == 0;
}

std::vector<std::int64_t> zeroed_events(Statements& statements, std::string_view table) {
  const std::string_view headers = table.starts_with(backends::kOutboxName) ? "event_headers" : "NULL";
  // The table may be missing, or be the user's own with other columns.
  return backends::tolerating({ErrorCode::schema}, [&] {
    return integers(*statements.prepare(sql::sqlite::zeroed_events, {{"table", table}, {"headers", headers}}));
  });
}

}  // namespace waybill::sqlite
