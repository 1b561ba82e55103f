// Checks a SQLite file for damage. It reads the pages itself, and runs none of the application's functions or
// collations, which this process may not have. "Definitions" are the rows of sqlite_schema.
//
// The levels of Check build on each other. `definitions` reads the header and the definitions, `own_tables` adds
// Waybill's own tables and the free pages, and `all_tables` adds the application's tables. `thorough` also compares
// Waybill's indexes with their tables, and is the only one that reads the tables of a file above kMaxFileBytesToCheck.

#include "sqlite/recovery/sqlite_damage.hpp"

#include "features/backup/backups.hpp"
#include "features/salvage/sqlite_plan.hpp"
#include "sql/schema/drift.hpp"
#include "sqlite/sqlite_connection.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

/// Holds a read transaction, so that the pages do not change while they are checked. It starts that with a pragma,
/// because a query would first have to load the definitions, which may be damaged.
class ScopedReadTransaction {
 public:
  explicit ScopedReadTransaction(sqlite3* db) : db_(db), owns_transaction_(sqlite3_get_autocommit(db) != 0) {
    result_code_ = sqlite3_exec(db, owns_transaction_ ? "BEGIN; PRAGMA schema_version" : "PRAGMA schema_version",
                                nullptr, nullptr, nullptr);
  }
  ~ScopedReadTransaction() {
    if (owns_transaction_) sqlite3_exec(db_, "ROLLBACK", nullptr, nullptr, nullptr);
  }
  ScopedReadTransaction(const ScopedReadTransaction&) = delete;
  ScopedReadTransaction& operator=(const ScopedReadTransaction&) = delete;

  [[nodiscard]] int result_code() const noexcept { return result_code_; }

 private:
  sqlite3* db_;
  bool owns_transaction_;
  int result_code_{SQLITE_OK};
};

/// Describes a file on which SQLite could not even start a read, and failed with `code`. Throws if that is no damage:
/// SQLite also refuses an intact header that names a later version of the file format.
Damage damage_of_refused_file(sqlite3* db, int code) {
  if (code == SQLITE_CORRUPT) return {"the end of the file is missing"};
  if (code != SQLITE_NOTADB) throw_last_error(db, "check the file");
  sqlite3_file* file = open_file_of(db, SQLITE_FCNTL_FILE_POINTER);
  if (salvage::has_later_format(file))
    throw StorageError(ErrorCode::schema, std::string("SQLite ") + sqlite3_libversion() +
                                              " does not know the format of the file; let waybill use your "
                                              "application's SQLite");
  return {"the header is broken"};
}

// Returns how an index disagrees with its table, or nothing. That finds a page which the disk has reverted to an older
// version, and which is valid in itself. The pragma also reports violated constraints, which are ignored here.
std::string find_index_mismatch(Statements& statements, const std::string& table) {
  const auto check = statements.prepare_rendered("PRAGMA integrity_check(" + backends::enclosed(table, '\'') + ")");
  for (const Query found(*check); found->next();)
    for (const char* phrase : {" from index ", " in index "})
      if (found->text(0).find(phrase) != std::string_view::npos) return std::string(found->text(0));
  return {};
}

/// Finds the damage that only Waybill's knowledge of its own tables shows.
void inspect_own_rows(sqlite3* db, const TableNames& own, Check check, salvage::PageCheckResult& found) {
  Statements statements(driver_of(db));
  for (const std::string& table : own) {
    const std::vector<salvage::SchemaEntry> trees = found.definitions.table_and_indexes_of(table);
    if (trees.empty() || found.broken_tables.contains(table)) continue;
    // The pages are whole, so an error here is about a definition.
    const std::string damage = backends::tolerating({ErrorCode::schema, ErrorCode::corrupt}, [&]() -> std::string {
      if (!find_zeroed_event_ids(statements, table).empty()) return "an event ends in a page of zeros";
      const bool compares = check == Check::thorough && trees.size() > 1 && salvage::can_rebuild(trees, own);
      return compares ? find_index_mismatch(statements, table) : "";
    });
    if (damage.empty()) continue;
    found.broken_tables.insert(table);
    if (found.first_damage_description.empty()) found.first_damage_description = damage;
  }
}

}  // namespace

std::optional<Damage> find_damage(sqlite3* db, Check check) {
  if (check != Check::thorough && length_of(sqlite3_db_filename(db, "main")) > kMaxFileBytesToCheck)
    check = Check::definitions;
  const TableNames own = check == Check::definitions ? TableNames{} : own_or_standard_tables(db);
  const ScopedReadTransaction snapshot(db);
  if (snapshot.result_code() != SQLITE_OK) return damage_of_refused_file(db, snapshot.result_code());
  const std::optional<salvage::RawFile> file = salvage::RawFile::of(db);
  if (!file || (file->page_count() == 0 && length_of(sqlite3_db_filename(db, "main")) == 0)) return std::nullopt;
  salvage::BtreeReader reader(*file);
  salvage::PageCheckResult found =
      check == Check::definitions ? salvage::inspect_definitions(*file, reader)
                                  : salvage::inspect_pages(*file, reader, check == Check::own_tables ? &own : nullptr);
  if (!found.is_file_broken) inspect_own_rows(db, own, check, found);
  if (found.first_damage_description.empty()) return std::nullopt;
  if (found.is_file_broken) return Damage{found.first_damage_description, found.broken_tables};
  const salvage::SalvagePlan plan = salvage::plan_salvage(found, own);
  return Damage{found.first_damage_description, found.broken_tables, plan.repairs_anything, plan.unrepairable_tables};
}

TableNames own_or_standard_tables(sqlite3* db) try {
  return own_tables(driver_of(db));
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::corrupt && error.code() != ErrorCode::schema) throw;
  return standard_tables();
}

// Returns the ids of the events whose last overflow page has been zeroed. That page has no link that could be wrong, so
// the check of the pages can't see it. The query looks for an update_time of 0 together with a payload or headers that
// have a NUL and are not JSON.
std::vector<std::int64_t> find_zeroed_event_ids(Statements& statements, std::string_view table) {
  if (std::count(backends::kEventTableNames.begin(), backends::kEventTableNames.end(), table) == 0) return {};
  const std::string_view headers = table.starts_with(backends::kOutboxName) ? "event_headers" : "NULL";
  // A tool may have altered the table.
  return backends::tolerating({ErrorCode::schema}, [&] {
    return integers(*statements.prepare(sql::sqlite::zeroed_events, {{"table", table}, {"headers", headers}}));
  });
}

}  // namespace waybill::sqlite
