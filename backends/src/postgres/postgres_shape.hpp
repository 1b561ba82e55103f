#pragma once
// Says which columns and keys (the "shape") Waybill's tables should have in PostgreSQL, and repairs a table that
// differs, as after an ORM's automatic migration.

#include "postgres/postgres_statement.hpp"
#include "sql/schema/drift.hpp"

namespace waybill::postgres {

[[nodiscard]] const backends::DriftCheckRules& shape_rules();
/// Implements InitRun::DialectSteps::mend in a transaction. The server refuses a change that would truncate a value.
void repair_table(Statements& statements, const backends::TableDrift& drift);
/// Throws StorageError `schema` if biz_outbox_event has a column whose values would be read as something else.
void require_readable_columns(Statements& statements);

}  // namespace waybill::postgres
