#pragma once
// Builds the SQL that reads and writes an adopted table's time columns in their own format, unit and zone.

#include <array>
#include <map>
#include <vector>

#include "sql/dialect.hpp"
#include "sql/times/store_times.hpp"
#include "sql/times/time_zone.hpp"
#include "sql/times/zone_question.hpp"
#include "waybill/finding.hpp"

namespace waybill::backends {

/// Returns the zone that the configuration gives to a table's zoneless times. Returns nullptr if none is configured, or
/// if only the server knows its name.
[[nodiscard]] std::shared_ptr<const TimeZone> configured_zone(const Driver& driver, const TableModel& model);
/// Returns whether the configuration names a zone for the table, even one that only the server knows.
[[nodiscard]] bool is_zone_configured(const Driver& driver, const TableModel& model);
/// Throws ZoneNeeded if an existing table's times would be read in the zone of a server that is not in UTC, and
/// is_zone_settled() does not hold.
void require_zone_of_table(Statements& statements, const TableModel& model, const std::string& scope);
/// Returns the offsets for a table of the user's on a server.
[[nodiscard]] StoreTimeFormat::UtcOffsets offsets_on_server(Statements& statements, const TableModel& model,
                                                            Timestamp now);
/// Returns whether this is a biz_message_event that keeps its times as biz_outbox_event does. Where columns hold values
/// of any type, one that the user created may have times of any format.
[[nodiscard]] bool has_waybill_time_format(const Dialect& dialect, const TableModel& model, const TableFacts& facts);

/// Generates the SQL for the time columns of one existing table. It is immutable, and each database derives from it.
///
/// Each `name` is a time column of biz_outbox_event that the model maps to a column of the table. All SQL refers to the
/// table as `t`, and no expression may fail, whatever a row contains.
class TimeColumnSql {
 public:
  virtual ~TimeColumnSql() = default;
  TimeColumnSql(const TimeColumnSql&) = delete;
  TimeColumnSql& operator=(const TimeColumnSql&) = delete;

  /// Returns SQL for the time in waybill's own format. It yields NULL for a value that is not a time.
  [[nodiscard]] virtual std::string read_sql(std::string_view name) const = 0;
  /// Does the same for a text, which is a time of ISO 8601 or a count from 1970.
  [[nodiscard]] virtual std::string parse_text_sql(const std::string& text) const = 0;
  /// Returns SQL that converts `value` to the column's unit and format. A `?` occurs once in the result, which then
  /// needs no `t`. For any other value the result belongs in an UPDATE of `t`, and keeps an unreadable due time.
  [[nodiscard]] virtual std::string write_sql(std::string_view name, const std::string& value) const = 0;
  /// Returns the condition that the column's value is not a time, or nothing if its type rules that out.
  [[nodiscard]] virtual std::string unreadable_condition(std::string_view name) const = 0;
  /// Returns SQL for the last change of a finished row, or nothing if no column records it.
  [[nodiscard]] virtual std::string finished_time_sql() const;

  /// Returns whether any of the table's times may name no zone.
  [[nodiscard]] bool needs_zone() const;
  /// Does what require_zone_of_table() says. Without a server, there is no zone to ask about.
  virtual void require_zone(Statements& /*statements*/, const std::string& /*scope*/) const {}
  /// Returns a line for `init` that names the zone assumed when none is configured, or nothing.
  [[nodiscard]] std::string time_zone_assumption() const;
  /// Tells `doctor` in which zone the times are read.
  [[nodiscard]] std::vector<Finding> findings() const;

 protected:
  using Column = TableFacts::Column;

  /// A dialect's constructor throws StorageError `schema` for a column that can't hold a time, and ConfigError for an
  /// unknown zone.
  TimeColumnSql(Statements& statements, const TableModel& model, const TableFacts& facts);

  [[nodiscard]] static bool holds_epoch_numbers(const Column& column) {
    return column.type.find("int") != std::string::npos;
  }
  [[nodiscard]] bool has_column(std::string_view name) const { return columns_.contains(name); }
  [[nodiscard]] const Column& column(std::string_view name) const { return columns_.find(name)->second; }
  /// Returns the column, followed by the others that are probably written in the same format.
  [[nodiscard]] std::vector<const Column*> columns_in_same_format(std::string_view name) const;

  const Dialect& dialect_;
  std::string table_;              ///< The name for messages.
  std::string quoted_table_name_;  ///< The quoted name for statements.
  bool uses_waybill_format_;       ///< The result of has_waybill_time_format().
  bool has_json_time_field_;       ///< The model has a time within JSON, which may name no zone.
  std::shared_ptr<const TimeZone> zone_;
  std::string server_zone_;  ///< Without zone_, a name that only the server knows, or empty for the server's own.
  std::map<std::string, Column, std::less<>> columns_;

 private:
  /// Returns whether the column may hold times that name no zone.
  [[nodiscard]] virtual bool is_zoneless(const Column& column) const = 0;
  /// Says in which zone such times are read when none is configured, and how to change that.
  [[nodiscard]] virtual std::string assumed_zone() const = 0;
};

/// The part that is common to servers, whose columns have a type for times or count from 1970.
class ServerTimeColumnSql : public TimeColumnSql {
 public:
  [[nodiscard]] std::string unreadable_condition(std::string_view /*name*/) const final { return {}; }
  void require_zone(Statements& statements, const std::string& scope) const final;

 protected:
  /// The names of the types for times, as the server's users know them. They are in lower case in TableFacts.
  struct TimeTypeNames {
    std::string zoneless;
    std::string zoned;
  };

  ServerTimeColumnSql(Statements& statements, const TableModel& model, const TableFacts& facts, TimeTypeNames types);

  [[nodiscard]] bool is_zoneless(const Column& column) const final;
  /// Returns SQL that picks an expression by the magnitude of `count`: seconds, milli-, micro- or nanoseconds. A
  /// boundary is 1973 in one unit and the year 5138 in the unit before; microseconds end with the year 9999.
  [[nodiscard]] static std::string sql_by_time_unit(const std::string& count,
                                                    const std::array<std::string, 4>& in_unit);
  /// Returns SQL for a count that has the unit of a BIGINT column. It looks at the row `t` only if `in_row` is set.
  [[nodiscard]] std::string unit_sample_sql(std::string_view name, bool in_row) const;

 private:
  [[nodiscard]] std::string assumed_zone() const final;

  TimeTypeNames types_;
  Duration server_offset_{};
  std::map<std::string, std::int64_t> sample_value_by_column_;  ///< One value of each integer column, or 0.
};

}  // namespace waybill::backends
