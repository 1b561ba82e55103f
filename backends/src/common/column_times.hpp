#pragma once
// Builds the SQL that reads and writes an adopted table's time columns in their own format, unit and zone.

#include <map>
#include <vector>

#include "common/table_facts.hpp"
#include "common/time_zone.hpp"
#include "waybill/finding.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// Returns the zone that the configuration gives to a table's zoneless times. Returns nullptr if none is configured, or
/// if only the server knows its name.
[[nodiscard]] std::shared_ptr<const TimeZone> configured_zone(const Driver& driver, const TableModel& model);
/// Returns the current offset of `zone` (empty: the server's own), or nullopt if no server knows that zone.
[[nodiscard]] std::optional<Duration> server_offset(Statements& statements, const std::string& zone = {});

/// Immutable. Each `name` is a time column of biz_outbox_event that the model maps. All SQL refers to the table as `t`,
/// and no expression may fail, whatever a row contains.
class ColumnTimes {
 public:
  /// Throws StorageError `schema` for a column that can't hold a time, and ConfigError for an unknown zone.
  ColumnTimes(Statements& statements, const TableModel& model, const TableFacts& facts);

  /// Returns SQL for the time in waybill's own format. It yields NULL for a value that is not a time.
  [[nodiscard]] std::string read(std::string_view name) const;
  /// Returns SQL that converts `value` to the column's unit and format. A `?` occurs once in the result, which then
  /// needs no `t`. For any other value the result belongs in an UPDATE of `t`, and keeps an unreadable due time.
  [[nodiscard]] std::string written(std::string_view name, const std::string& value) const;
  /// Returns the condition that the column's value is not a time, or nothing if its type rules that out.
  [[nodiscard]] std::string is_unreadable(std::string_view name) const;
  /// Returns SQL for the last change of a finished row, or nothing if no column records it.
  [[nodiscard]] std::string finished_time() const;

  /// Returns a line for `init` that names the zone assumed when none is configured, or nothing.
  [[nodiscard]] std::string assumption() const;
  /// Tells `doctor` in which zone the times are read.
  [[nodiscard]] std::vector<Finding> findings() const;

 private:
  using Column = TableFacts::Column;

  [[nodiscard]] bool has(std::string_view name) const { return columns_.contains(name); }
  [[nodiscard]] const Column& column(std::string_view name) const { return columns_.find(name)->second; }
  /// Returns the column, followed by the others that are probably written in the same format.
  [[nodiscard]] std::vector<const Column*> alike(std::string_view name) const;
  [[nodiscard]] bool needs_zone() const;
  [[nodiscard]] std::string zone_literal() const;
  [[nodiscard]] std::string written_in_file(std::string_view name, const std::string& value) const;
  [[nodiscard]] std::string written_as_count(std::string_view name, const std::string& value) const;

  Dialect dialect_;
  std::string table_;   ///< The name for messages.
  std::string source_;  ///< The quoted name for statements.
  bool is_ours_;        ///< True for the message table, which keeps its times as biz_outbox_event does.
  std::shared_ptr<const TimeZone> zone_;
  std::string server_zone_;  ///< Without zone_, a name that only the server knows, or empty for the server's own.
  Duration server_offset_{};
  std::map<std::string, Column, std::less<>> columns_;
  std::map<std::string, std::int64_t> samples_;  ///< MySQL: one value of each integer column, or 0.
};

}  // namespace waybill::backends
