#pragma once
// The times in an adopted table's columns, as SQL: in which form, unit and zone they are read and written.

#include <map>

#include "common/table_facts.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// A `name` is that of a time column of biz_outbox_event that the model maps. The table is `t` in all texts. No
/// expression may fail, whatever a row holds. Immutable.
class ColumnTimes {
 public:
  /// Throws StorageError `schema` for a column that can't hold a time.
  ColumnTimes(Statements& statements, const TableModel& model, const TableFacts& facts);

  /// The time as waybill's own tables keep it; NULL for what is none.
  [[nodiscard]] std::string read(std::string_view name) const;
  /// A time of ours as their column keeps it. A `value` of `?` stands once in the result.
  [[nodiscard]] std::string written(std::string_view name, const std::string& value) const;
  /// A condition: the column holds something that is no time. Empty: its type allows no such value.
  [[nodiscard]] std::string is_unreadable(std::string_view name) const;
  /// When a finished row was last changed; empty: no column tells.
  [[nodiscard]] std::string finished_time() const;
  [[nodiscard]] std::string assumption() const { return {}; }

 private:
  [[nodiscard]] bool has(std::string_view name) const { return columns_.contains(name); }
  [[nodiscard]] const TableFacts::Column& column(std::string_view name) const { return columns_.find(name)->second; }
  [[nodiscard]] bool is_zoned(std::string_view name) const;
  [[nodiscard]] std::string zone() const;

  Dialect dialect_;
  std::string zone_;
  std::map<std::string, TableFacts::Column, std::less<>> columns_;
};

}  // namespace waybill::backends
