#pragma once
// A table without a status can't say which of its rows were delivered, and its writers may delete a row in the
// transaction that inserts it. So a trigger copies each new row to a table beside it, and that one is adopted.

#include "common/adopted_columns.hpp"
#include "common/table_facts.hpp"
#include "waybill/finding.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// Where the trigger is missing, the rows that have no copy are found by comparing the two tables. Tied to one
/// connection.
class RowCopies {
 public:
  [[nodiscard]] static bool are_needed(const TableModel& model) {
    return !model.columns.contains("publish_status") && !model.columns.contains("published_time");
  }
  [[nodiscard]] static std::string name_beside(const std::string& delivery_table) { return delivery_table + "_copy"; }
  /// `model` is spelt as in the table. Throws StorageError `schema` when that has no key.
  RowCopies(Statements& statements, TableModel model, const TableFacts& original);

  [[nodiscard]] const std::string& table() const noexcept { return table_; }
  /// The key of the user's table, whose columns the copies have too.
  [[nodiscard]] const std::vector<std::string>& key() const noexcept { return key_; }
  /// What the table of copies is adopted by.
  [[nodiscard]] TableModel model() const;

  /// Makes or completes table and trigger, and copies the rows that have no copy. `log` hears what it does to the
  /// user's table. `is_first`: no `init` has been completed before.
  void create(bool is_first, const LogSink& log);
  /// The same for a database that has neither, as statements.
  [[nodiscard]] std::vector<std::string> script() const;
  /// Throws StorageError `schema` when the trigger was made for another mapping or filter.
  void require_current();

  [[nodiscard]] Finding finding();
  /// Within a transaction, while nobody else does so. It does nothing while the trigger is there.
  void catch_up();
  /// Before these copies are deleted: a row without a copy would be delivered again.
  void remove_originals(std::span<const std::int64_t> ids);

 private:
  [[nodiscard]] std::string render(std::string_view name, Names more = {}) const;
  [[nodiscard]] std::string copy_all(bool as_delivered) const;
  [[nodiscard]] std::string definition_of(const TableFacts::Column& column) const;
  /// Those that `init` has made for this table of copies.
  [[nodiscard]] std::vector<std::string> triggers();
  [[nodiscard]] bool has_trigger();
  void create_trigger(const LogSink& log);

  Statements statements_;
  TableModel model_;
  std::string original_;
  std::string table_;
  std::vector<std::string> key_;
  std::vector<TableFacts::Column> columns_;  ///< those that are copied
  Names parts_;
  std::string catch_up_text_;
  std::string remove_text_;
  bool was_triggered_{false};
  std::chrono::steady_clock::time_point ask_again_{};
};

}  // namespace waybill::backends
