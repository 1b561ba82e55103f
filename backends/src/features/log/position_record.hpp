#pragma once
// The position record: a copy of the position that stays with the followed database, as a row of its table
// waybill_log_position, or else in the file that position_file names.

#include "features/log/log_options.hpp"
#include "features/log/log_position.hpp"
#include "sql/remote/remote_connection.hpp"

namespace waybill::logs {

/// Reads and writes one source's position record. Confined to the thread of its connection. Throws StorageError.
///
/// A position in the relay's store alone would be lost with that store, and would not stop a second store from reading
/// the same log. The record tells the next reader which store the log feeds, and up to where all events are delivered.
///
/// The row is written by compare-and-swap, so a reader that has been replaced can't overwrite its successor's record.
class PositionRecord {
 public:
  /// Each statement takes the position first, and then the slot.
  struct SqlTexts {
    std::string_view create;
    std::string_view insert;
    std::string_view update;  ///< Its third parameter is the position that the row must still have.
    /// An optional query that returns why the table must not be created. Its parameter is the source's publication.
    std::string_view creation_obstacle;
    /// Runs the creation so that other sessions can attempt it at the same moment.
    void (*change_schema)(remote::Connection& connection, const std::function<void()>& change);
  };

  PositionRecord(remote::Connection& connection, const LogOptions& options, SqlTexts sql);

  /// Returns whether the record is replicated, dumped and restored with the database.
  [[nodiscard]] bool is_in_database() const noexcept { return file_.empty(); }
  /// Returns nullopt also if the account may not read the table.
  [[nodiscard]] std::optional<LogPosition> read();
  /// Returns the records of the database's other sources, by their slots.
  [[nodiscard]] std::map<std::string, LogPosition> read_other_sources();
  /// If read() has not found the table, returns why it must not be created. Otherwise the result is empty.
  [[nodiscard]] std::string creation_obstacle();
  /// Replaces the record that was last read or written. Returns why this server or account does not allow that, or an
  /// empty text. Throws `busy` if another reader has changed the row meanwhile.
  [[nodiscard]] std::string write(LogPosition position);
  /// Deletes the record. Returns a description of what was deleted, or an empty text if there was no record.
  [[nodiscard]] std::string remove();

 private:
  [[nodiscard]] std::map<std::string, std::string> read_all_rows();
  [[nodiscard]] std::string write_row(const std::string& text);

  remote::Connection& connection_;
  const std::string slot_;
  const std::string file_;
  const std::string publication_;
  const SqlTexts sql_;
  std::optional<std::string> stored_text_;
  bool lacks_table_{false};
};

[[nodiscard]] Finding missing_record_finding(const std::string& why);

/// Returns what IChangeLog::describe() says on all servers. `stored` is the position of the caller's store, or empty.
/// `place_of` puts LogPosition::log_coordinate into the server's own words.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> describe_position(
    PositionRecord& record, const std::string& stored, const std::function<std::string(const std::string&)>& place_of);

}  // namespace waybill::logs
