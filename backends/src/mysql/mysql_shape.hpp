#pragma once
// Says which columns and keys (the "shape") Waybill's tables should have in MySQL or MariaDB, and repairs a table
// that differs, as after an ORM's automatic migration. It also renders the schema scripts for either server.

#include "mysql/mysql_connection.hpp"
#include "sql/schema/drift.hpp"

namespace waybill::mysql {

/// Fills in the names in a schema script. The result runs on MySQL and MariaDB, which each read their own comments.
[[nodiscard]] std::string render(std::string_view text, const MysqlOptions& options);
/// Resolves those comments for one kind of server.
[[nodiscard]] std::string without_comments(std::string text, bool mariadb);
/// Returns all migrations as one script.
[[nodiscard]] std::string current_schema(const MysqlOptions& options);
/// Returns whether the collation compares byte by byte, including trailing blanks.
[[nodiscard]] bool is_binary_collation(std::string_view collation);

[[nodiscard]] backends::DriftCheckRules shape_rules(const MysqlOptions& options);
/// Implements InitRun::DialectSteps::mend. The server refuses a change that would truncate a value.
void mend_table(Statements& statements, const backends::TableDrift& drift);

}  // namespace waybill::mysql
