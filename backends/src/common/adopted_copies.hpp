#pragma once
// A table without a status column can't record which rows were delivered, and its writers may delete a row in the
// transaction that inserts it. So a trigger copies each new row to a second table, and waybill adopts that one.

#include "common/adopted_columns.hpp"
#include "common/dialect.hpp"
#include "waybill/finding.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// Manages that table and its trigger on one connection. Without the trigger, it finds new rows by comparing tables.
class RowCopies {
 public:
  [[nodiscard]] static bool are_needed(const TableModel& model) {
    return !model.columns.contains("publish_status") && !model.columns.contains("published_time");
  }
  [[nodiscard]] static std::string name_beside(const std::string& delivery_table) { return delivery_table + "_copy"; }
  /// `model` must spell the columns as the table does. Throws StorageError `schema` if the table has no key.
  RowCopies(Statements& statements, TableModel model, const TableFacts& original);

  [[nodiscard]] const std::string& table() const noexcept { return table_; }
  /// Returns the key columns of the user's table, which the copies also have.
  [[nodiscard]] const std::vector<std::string>& key() const noexcept { return key_; }
  /// Returns the model under which the table of copies is adopted.
  [[nodiscard]] TableModel model() const;

  /// Creates or completes the table and the trigger, and copies the rows that have no copy yet. Changes to the user's
  /// table are logged. `is_first` says that no `init` has completed before.
  void create(bool is_first, const LogSink& log);
  /// Returns the statements that do what create() does in a database without the table and the trigger.
  [[nodiscard]] std::vector<std::string> script() const;
  /// Throws StorageError `schema` when the trigger was made for another mapping or filter.
  void require_current();

  [[nodiscard]] Finding finding();
  /// Copies new rows unless the trigger exists. Call it in a transaction, on one connection at a time.
  void catch_up();
  /// Deletes the originals before their copies are deleted, since a row without a copy would be delivered again.
  void remove_originals(std::span<const std::int64_t> ids);

 private:
  [[nodiscard]] std::string render(std::string_view name, Names more = {}) const;
  [[nodiscard]] std::string copy_all(bool as_delivered) const;
  [[nodiscard]] std::string definition_of(const TableFacts::Column& column) const;
  /// Returns the names of the triggers that `init` created for this table of copies.
  [[nodiscard]] std::vector<std::string> triggers();
  [[nodiscard]] bool has_trigger();
  void create_trigger(const LogSink& log);

  Statements statements_;
  const Dialect& dialect_;
  TableModel model_;
  std::string original_;
  std::string table_;
  std::vector<std::string> key_;
  std::vector<TableFacts::Column> columns_;  ///< Only the columns that are copied.
  Names parts_;
  std::string catch_up_text_;
  std::string remove_text_;
  bool was_triggered_{false};
  std::chrono::steady_clock::time_point ask_again_{};
};

}  // namespace waybill::backends
