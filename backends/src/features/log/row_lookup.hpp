#pragma once
// Finds the row of a stored event in its table again, to see whether a delayed event was cancelled or rescheduled, or
// to delete a delivered row.
//
// The event carries a "reference": a text with the row's table, key and fingerprint. The key alone would not do,
// because another row may have the same key after a TRUNCATE. These functions only report that a row is missing.
// Whether a DELETE removed it is decided by each server's reader, in LogReader::were_deleted().

#include "features/log/log_tables.hpp"

namespace waybill::logs {

/// What a delayed row's reference records, so that its event can still be handled once the row is gone. References from
/// earlier releases have none of these values.
struct DelayedRowInfo {
  Timestamp due_at{};
  Timestamp written_at{};  ///< The time of its commit, or at which it was read from the table.
  /// As LogTable::ServerTraits::row_file_expression, or empty if the row was not seen in the table.
  std::string storage_file{};
};

/// Returns the text of the field LogRow::kReference.
[[nodiscard]] std::string reference_to(const std::string& source, const std::optional<DelayedRowInfo>& delayed,
                                       const LogTable& table, std::span<const Value> values, const MappedRow& row);
/// Adds DelayedRowInfo::storage_file to a reference that has none yet.
void add_file_to_reference(std::string& reference, std::string_view file);

/// The result of looking up one reference in its table.
struct RowLookupResult {
  /// It is nullopt if the table can't tell. For a missing row, both `is_gone` and `is_wanted` are true.
  std::optional<RowState> state{};
  std::string storage_file{};      ///< Where the row is stored now, as LogTable::ServerTraits::row_file_expression.
  DelayedRowInfo recorded_info{};  ///< The values from the reference.
  // The next two are set only for a missing row.
  std::string table{};  ///< The table's current name in LogTables.
  std::string key{};    ///< As LogTable::encoded_key().
};

/// Identifies a row independently of its table, so that a copy of it can be recognised in another table.
struct RowSample {
  std::string key;             ///< As LogTable::encoded_key().
  std::uint64_t content_hash;  ///< A hash of the key, the event number, the payload and create_time.
  std::optional<Timestamp> created_at;
};

[[nodiscard]] RowSample sample_of(const LogTable& table, std::span<const Value> values, const MappedRow& row);

// The following functions throw StorageError.

/// `now` is the server's time, read before this call.
[[nodiscard]] std::vector<RowLookupResult> look_up_rows(LogTables& tables, std::span<const std::string> references,
                                                        Timestamp now);
/// Returns the row with the lowest key, or nullopt if there is none that the account may read.
[[nodiscard]] std::optional<RowSample> first_row(LogTable table);
/// Returns whether the table has a row with that key and that content.
[[nodiscard]] bool has_row(LogTable table, const RowSample& sample);
/// Deletes the rows that are unchanged since they were read. If other transactions have locked some of them, it deletes
/// what it can and then throws `busy`.
void erase_rows(remote::Connection& connection, LogTables& tables, std::span<const std::string> references);

}  // namespace waybill::logs
