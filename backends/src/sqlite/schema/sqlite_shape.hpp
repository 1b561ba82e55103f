#pragma once
// Says which columns and keys (the "shape") Waybill's tables should have in SQLite, and rebuilds a table that
// differs, as after an ORM's automatic migration.

#include "sql/schema/drift.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// Adds a default for the inbox's time to a migration. The released migration lacks it and is never edited.
[[nodiscard]] std::string with_inbox_default(std::string_view migration);
/// Returns whether the inbox exists exactly as the released migration created it.
[[nodiscard]] bool lacks_inbox_default(Statements& statements);
/// Rebuilds the inbox with that default. Call it in a transaction.
void add_inbox_default(Statements& statements);
/// Makes kDefaultAttempts the default of `max_retry_count` in a table that has the former one. Call it in a
/// transaction.
void set_default_attempts(Statements& statements, const std::string& table);
/// Returns all migrations as one script.
[[nodiscard]] std::string current_schema();

/// Returns whether biz_outbox_event still has AUTOINCREMENT, without which SQLite forgets its highest id.
[[nodiscard]] bool outbox_has_autoincrement(Statements& statements);

[[nodiscard]] backends::DriftCheckRules drift_check_rules();
/// Implements InitRun::DialectSteps::mend in a transaction. The table's rows, extra columns, constraints, indexes and
/// triggers are kept.
void repair_table_drift(Statements& statements, const backends::TableDrift& drift);

}  // namespace waybill::sqlite
