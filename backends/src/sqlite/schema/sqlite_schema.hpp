#pragma once
// Creates and migrates Waybill's tables in a SQLite file, and finds the tables and indexes that a file lacks.

#include <optional>

#include "sql/schema/first_notes.hpp"
#include "sql/table.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// In one transaction, runs the pending migrations, recreates lost tables and indexes, and repairs tables that other
/// tools have altered. Then creates the delivery tables. Idempotent. Throws StorageError `schema` if the file has a
/// newer schema version than this build knows.
void create_tables(SqliteOptions options, const backends::FirstRules& first_rules = {});
/// Returns the tables and indexes that this table needs and the store lacks.
[[nodiscard]] std::vector<backends::MissingPart> missing_parts(backends::Table& table);
/// Returns what the file lacks of everything that a plain `init` creates, in the order of creation.
[[nodiscard]] std::vector<backends::MissingPart> missing_own_parts(Statements& statements);
/// `name` is the index's name as Waybill's SQL texts spell it. It is translated for the table that `statements`
/// serve.
[[nodiscard]] bool has_index(Statements& statements, std::string_view name);

/// Tells each claim whether an index exists that most files lack. has_index() reads all pages of the schema, and after
/// another connection's commit none of those is in the cache. So it is asked again only when the schema has changed.
class OptionalIndex {
 public:
  explicit OptionalIndex(std::string_view name) : name_(name) {}

  [[nodiscard]] bool exists(Statements& statements) {
    const std::int64_t version = statements.integer("PRAGMA schema_version");
    if (version == missing_in_version_) return false;
    if (has_index(statements, name_)) return true;
    missing_in_version_ = version;
    return false;
  }

 private:
  std::string_view name_;
  std::optional<std::int64_t> missing_in_version_;
};

/// Runs `create` unless the index exists.
void ensure_index(Statements& statements, std::string_view name, std::string_view create);

/// Gives a connection the functions that the queries about an existing table call. It is in sqlite_table.cpp.
void register_sql_functions(sqlite3* db);

}  // namespace waybill::sqlite
