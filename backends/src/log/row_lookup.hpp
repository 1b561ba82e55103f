#pragma once
// Finds the rows of events again. The log is read for inserts only, since PostgreSQL refuses the application's updates
// and deletes on a table that publishes them without a replica identity. So the table says what has become of a row.

#include "log/log_tables.hpp"

namespace waybill::logs {

/// Returns the text of the field LogRow::kReference.
[[nodiscard]] std::string reference_to(const std::string& source, bool is_delayed, const LogTable& table,
                                       std::span<const Value> values, const MappedRow& row);

/// These implement the methods of ILogReader, and throw StorageError.
[[nodiscard]] std::vector<std::optional<RowState>> look_up_rows(LogTables& tables,
                                                                std::span<const std::string> references);
/// Deletes what it can, and then throws `busy` if other transactions hold some of the rows.
void erase_rows(remote::Connection& connection, LogTables& tables, std::span<const std::string> references);

}  // namespace waybill::logs
