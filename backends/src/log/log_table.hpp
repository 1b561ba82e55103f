#pragma once
// Applies the mapping of existing tables to the rows of a log. Those rows may be gone from the table, so this does in
// C++ what the stores do in SQL; tests/log/mapping_test.py holds the two together.

#include <map>
#include <memory>
#include <set>
#include <span>
#include <unordered_map>

#include "common/times/time_zone.hpp"
#include "log/log_position.hpp"
#include "waybill/change_log.hpp"
#include "waybill/detail/table_mapping.hpp"
#include "waybill/table_model.hpp"

namespace waybill::logs {

/// A column's value as SELECT shows it, in UTF-8; bytes as they are; nullopt for NULL.
using Value = std::optional<std::string_view>;

/// Confined to the thread of its connection. Throws StorageError.
class LogTable {
 public:
  /// What differs between the servers.
  struct Server {
    std::string_view utc_type;  ///< Times of types that begin so are in UTC, unless they have an offset.
    /// Returns SQL that turns a text parameter into a value that compares like those of the column.
    std::string (*parameter_like)(const Column&);
    bool (*holds_bytes)(const Column&);
  };

  LogTable(backends::Statements& statements, TableModel model, Server server);

  /// Reads the table's definition again. Throws `schema` if the model does not fit it.
  void describe();
  [[nodiscard]] const backends::TableFacts& facts() const noexcept { return facts_; }
  [[nodiscard]] std::string quoted_name() const;
  /// Returns whether the mapping or its filter reads the table's column of this name.
  [[nodiscard]] bool uses(const std::string& column) const;

  /// Says which columns the following rows have. They are those of the table when the rows were written.
  void bind(std::vector<Column> columns);
  /// Returns a SELECT of the unfinished rows in their order, and binds its columns.
  [[nodiscard]] std::string bind_existing();
  /// Returns whether the bound column is read. The others may be given as NULL.
  [[nodiscard]] bool needs(std::size_t column) const { return needed_[column]; }

  /// Returns false for a row that the filter leaves out, or that was inserted as finished.
  [[nodiscard]] bool is_event(std::span<const Value> values);
  /// `written` stands in for a missing create_time, and `generation` is that of LogPosition.
  [[nodiscard]] LogRow row_of(std::span<const Value> values, std::optional<Timestamp> written,
                              const std::string& generation);

 private:
  static constexpr std::size_t kNoColumn = SIZE_MAX;
  struct Origin {
    std::size_t column{kNoColumn};  ///< A column that was added after the row was written counts as NULL.
    std::optional<detail::JsonPath> path{};
  };
  class Row;

  [[nodiscard]] std::size_t place_of(const std::string& name);
  [[nodiscard]] std::vector<std::string> condition_columns() const;
  [[nodiscard]] Timestamp to_utc(Timestamp local);

  backends::Statements& statements_;
  const TableModel given_;
  const Server server_;
  TableModel model_;
  backends::TableFacts facts_;
  std::vector<std::string> key_;
  std::string condition_;  ///< The SQL holds for the rows that are events; it is empty if all are.
  std::shared_ptr<const backends::TimeZone> zone_;
  std::pair<Duration, std::optional<Duration>> server_offset_;  ///< Without zone_: the offset, and when it was read.

  std::vector<Column> columns_;
  std::vector<bool> needed_;
  std::vector<bool> is_binary_;
  std::map<std::string, Origin, std::less<>> origins_;
  std::set<std::string> headers_;  ///< The fields that are one header each.
  std::vector<std::size_t> key_places_;
  std::vector<std::size_t> condition_places_;
  std::string check_;                               ///< The SQL applies condition_ to the values of those places.
  std::unordered_map<std::string, bool> verdicts_;  ///< The results of check_, by its parameters.
};

}  // namespace waybill::logs
