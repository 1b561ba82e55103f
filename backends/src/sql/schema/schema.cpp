// Reads and checks the schema version of an SQL store, and handles the tables and indexes that the database lacks (its
// "missing parts").

#include "sql/schema/schema.hpp"

#include "waybill/error.hpp"

namespace waybill::backends {

bool has_table(Statements& statements, std::string_view name) {
  return statements.driver().has_table(statements, name);
}

bool has_event_tables(Statements& statements) {
  return has_table(statements, "waybill_schema") || has_table(statements, kOutboxName) ||
         has_table(statements, kJobsName);
}

std::size_t schema_version(Statements& statements) {
  if (!has_table(statements, "waybill_schema")) return 0;
  return static_cast<std::size_t>(statements.integer(statements.text("schema_version")));
}

std::size_t known_version(Statements& statements, const std::string& where) {
  const std::size_t found = schema_version(statements);
  if (found <= statements.driver().migrations) return found;
  throw StorageError(ErrorCode::schema, where + " has schema version " + std::to_string(found) +
                                            ", this waybill knows " + std::to_string(statements.driver().migrations) +
                                            "; use a newer waybill");
}

void require_current(Statements& statements, const std::string& where) {
  const std::size_t found = known_version(statements, where);
  const std::size_t newest = statements.driver().migrations;
  if (found == newest) return;
  if (found == 0)
    throw StorageError(ErrorCode::schema, where + " has no waybill tables; create them with `waybill init`",
                       SchemaFault::new_store);
  throw StorageError(
      ErrorCode::schema,
      where + " has schema version " + std::to_string(found) + ", this waybill needs " + std::to_string(newest) +
          "; bring it up to date with `waybill init`",
      found < statements.driver().least_whole_version ? SchemaFault::missing_table : SchemaFault::outdated);
}

void make_parts(Statements& statements, const std::vector<MissingPart>& parts, const LogSink& log) {
  for (const MissingPart& part : parts) {
    statements.driver().execute(part.create_sql, "create " + part.name());
    if (log) log(LogLevel::info, "created " + part.name());
  }
}

}  // namespace waybill::backends
