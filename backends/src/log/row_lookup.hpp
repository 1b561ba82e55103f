#pragma once
// Finds the rows of events again. The table says what has become of a row that is still there. Why a row is missing,
// only the reader of each server can tell.

#include "log/log_tables.hpp"

namespace waybill::logs {

/// What the reference of a delayed row records, so that its event can be judged once the row is gone. The references
/// of earlier releases have none of it.
struct DelayedRow {
  Timestamp due{};
  Timestamp written{};  ///< The time of its commit, or at which it was read from the table.
  std::string file{};   ///< As LogTable::Server::file_of_row, or empty if the row was not seen in the table.
};

/// Returns the text of the field LogRow::kReference.
[[nodiscard]] std::string reference_to(const std::string& source, const std::optional<DelayedRow>& delayed,
                                       const LogTable& table, std::span<const Value> values, const MappedRow& row);
/// Adds DelayedRow::file to a reference that has none yet.
void add_file(std::string& reference, std::string_view file);

/// What the table has for a reference.
struct Sighting {
  /// It is nullopt where the table can't tell. A missing row is gone, and still wanted.
  std::optional<RowState> state{};
  std::string file{};  ///< Where the row lies now.
  DelayedRow recorded{};
  // These are set for a missing row.
  std::string table{};  ///< As LogTables names it now.
  std::string key{};    ///< As LogTable::key_words().
};

/// One row, by which a copy of it can be recognised in another table.
struct RowSample {
  std::string key;  ///< As LogTable::key_words().
  std::uint64_t content;
  std::optional<Timestamp> created;
};

[[nodiscard]] RowSample sample_of(const LogTable& table, std::span<const Value> values, const MappedRow& row);

// These throw StorageError.

[[nodiscard]] std::vector<Sighting> look_up_rows(LogTables& tables, std::span<const std::string> references);
/// Returns the row with the lowest key, or nullopt if there is none that the account may read.
[[nodiscard]] std::optional<RowSample> first_row(LogTable table);
/// Returns whether the table has a row with that key and that content.
[[nodiscard]] bool has_row(LogTable table, const RowSample& sample);
/// Deletes what it can, and then throws `busy` if other transactions hold some of the rows.
void erase_rows(remote::Connection& connection, LogTables& tables, std::span<const std::string> references);

}  // namespace waybill::logs
