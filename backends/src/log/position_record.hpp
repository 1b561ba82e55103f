#pragma once
// The position that stays with the database: a row of its table waybill_log_position, or else a file. Whoever reads
// next learns there which store the log feeds, and from where no event is owed.

#include "log/log_options.hpp"
#include "log/log_position.hpp"
#include "remote/remote_connection.hpp"

namespace waybill::logs {

/// Confined to the thread of its connection. Throws StorageError.
class PositionRecord {
 public:
  /// Each statement takes the position first, and then the slot.
  struct Sql {
    std::string_view create;
    std::string_view insert;
    std::string_view update;  ///< Its third parameter is the position that the row must still have.
    /// If it is not empty, the query returns why the table must not be created. It takes the source's publication.
    std::string_view objection;
    /// Runs the creation so that other sessions can attempt it at the same moment.
    void (*change_schema)(remote::Connection& connection, const std::function<void()>& change);
  };

  PositionRecord(remote::Connection& connection, const LogOptions& options, Sql sql);

  /// Returns whether the record is replicated, dumped and restored with the database.
  [[nodiscard]] bool is_in_database() const noexcept { return file_.empty(); }
  /// Returns nullopt also if the account may not read the table.
  [[nodiscard]] std::optional<LogPosition> read();
  /// Returns the records of the database's other sources, by their slots.
  [[nodiscard]] std::map<std::string, LogPosition> others();
  /// Returns why the table, which read() has not found, may not be created, or nothing.
  [[nodiscard]] std::string objection();
  /// Replaces what was last read or written. Returns why that is not allowed here, or nothing. Throws `busy` if another
  /// reader has written meanwhile.
  [[nodiscard]] std::string write(LogPosition position);
  /// Returns a name for the place, or nothing if it had no record.
  [[nodiscard]] std::string forget();

 private:
  [[nodiscard]] std::map<std::string, std::string> rows();
  [[nodiscard]] std::string write_row(const std::string& text);

  remote::Connection& connection_;
  const std::string slot_;
  const std::string file_;
  const std::string publication_;
  const Sql sql_;
  std::optional<std::string> text_;
  bool lacks_table_{false};
};

[[nodiscard]] Finding finding_without_record(const std::string& why);

/// Returns what IChangeLog::describe() says on all servers. `stored` is the position of the caller's store, or empty.
/// `place_of` puts LogPosition::at into the server's own words.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> position_facts(
    PositionRecord& record, const std::string& stored, const std::function<std::string(const std::string&)>& place_of);

}  // namespace waybill::logs
