#pragma once
// The times in an adopted table's columns, as SQL: in which form, unit and zone they are read and written.

#include <map>
#include <vector>

#include "common/table_facts.hpp"
#include "common/time_zone.hpp"
#include "waybill/finding.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// The zone of those of a table's times that name none, as far as somebody has said it. nullptr: nobody has, or only
/// the server knows the name.
[[nodiscard]] std::shared_ptr<const TimeZone> configured_zone(const Driver& driver, const TableModel& model);
/// The present offset of a zone that the server knows; empty: of its own. nullopt: it does not, or is no server.
[[nodiscard]] std::optional<Duration> server_offset(Statements& statements, const std::string& zone = {});

/// A `name` is that of a time column of biz_outbox_event that the model maps. The table is `t` in all texts. No
/// expression may fail, whatever a row holds. Immutable.
class ColumnTimes {
 public:
  /// Throws StorageError `schema` for a column that can't hold a time, ConfigError for a zone that nobody knows.
  ColumnTimes(Statements& statements, const TableModel& model, const TableFacts& facts);

  /// The time as waybill's own tables keep it; NULL for what is none.
  [[nodiscard]] std::string read(std::string_view name) const;
  /// A time of ours in their column's unit and form. A `value` of `?` stands once in the result. A parameter's result
  /// needs no `t`; any other is for an UPDATE of `t`, and keeps a due time that is unreadable.
  [[nodiscard]] std::string written(std::string_view name, const std::string& value) const;
  /// A condition: the column holds something that is no time. Empty: its type allows no such value.
  [[nodiscard]] std::string is_unreadable(std::string_view name) const;
  /// When a finished row was last changed; empty: no column tells.
  [[nodiscard]] std::string finished_time() const;

  /// For `init`: the zone that is assumed because nobody has named one. Empty: there is nothing to say.
  [[nodiscard]] std::string assumption() const;
  /// For `doctor`: in which zone the times are read.
  [[nodiscard]] std::vector<Finding> findings() const;

 private:
  using Column = TableFacts::Column;

  [[nodiscard]] bool has(std::string_view name) const { return columns_.contains(name); }
  [[nodiscard]] const Column& column(std::string_view name) const { return columns_.find(name)->second; }
  /// The column, and then the others that are likely to be written in the same way.
  [[nodiscard]] std::vector<const Column*> alike(std::string_view name) const;
  [[nodiscard]] bool needs_zone() const;
  [[nodiscard]] std::string zone_literal() const;
  [[nodiscard]] std::string written_in_file(std::string_view name, const std::string& value) const;
  [[nodiscard]] std::string written_as_count(std::string_view name, const std::string& value) const;

  Dialect dialect_;
  std::string table_;   ///< for messages
  std::string source_;  ///< for statements: the table that has the columns, quoted
  bool is_ours_;        ///< the table of messages, which keeps its times as biz_outbox_event does
  std::shared_ptr<const TimeZone> zone_;
  std::string server_zone_;  ///< without zone_: a name that only the server knows; empty: the server's own
  Duration server_offset_{};
  std::map<std::string, Column, std::less<>> columns_;
  std::map<std::string, std::int64_t> samples_;  ///< MySQL: a value of each column of numbers, by its name; 0: none
};

}  // namespace waybill::backends
