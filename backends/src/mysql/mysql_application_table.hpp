#pragma once
// Supports a biz_outbox_event or biz_message_event that the application created itself. Waybill does not alter such a
// table, which may lack Waybill's indexes and may store times in whole seconds. Instead, the SQL is rewritten to suit
// it when a statement is prepared.

#include "mysql/mysql_statement.hpp"
#include "sql/schema/table_shape.hpp"

namespace waybill::mysql {

/// Reads the table if the application made it.
[[nodiscard]] std::optional<backends::TableShape> applications_table(Statements& statements, const std::string& table);

/// Throws StorageError `schema` if the application's outbox lacks a column, or has one of an unfit type.
void require_usable(const backends::TableShape& outbox);

/// Returns a driver whose statements suit that table. An outbox must be usable.
[[nodiscard]] backends::Driver fitted_to(const backends::TableShape& table, backends::Driver driver);

}  // namespace waybill::mysql
