#pragma once
// Delivers from an existing table that has no status column.
//
// Such a table can't record which rows were delivered, and its writers may even delete a row in the transaction that
// inserts it. So a trigger copies each new row to a second table, the table of copies, and Waybill delivers from that
// one.

#include <set>

#include "features/adopted/adopted_columns.hpp"
#include "sql/dialect.hpp"
#include "waybill/finding.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// What has become of the row of a scheduled event.
enum class RowChange : std::uint8_t {
  none,
  delivery_row_outdated,  ///< For a copy, it has not recorded yet that the original is there.
  copy_outdated,
  /// The original was there after its commit, and is gone. One that was never seen may have been deleted by the
  /// transaction that wrote it, and is still delivered.
  original_gone,
};

/// Manages the table of copies and its trigger on one connection. If the trigger is missing, it finds new rows by
/// comparing the two tables.
class RowCopies {
 public:
  [[nodiscard]] static bool are_needed_for(const TableModel& model) {
    return !model.columns.contains("publish_status") && !model.columns.contains("published_time");
  }
  [[nodiscard]] static std::string copies_table_name(const std::string& delivery_table) {
    return delivery_table + "_copy";
  }
  /// `model` must spell the columns as the table does. Throws StorageError `schema` if the table has no key.
  RowCopies(Statements& statements, TableModel model, TableFacts original);

  [[nodiscard]] const std::string& table() const noexcept { return table_; }
  [[nodiscard]] const TableFacts& original_facts() const noexcept { return original_facts_; }
  /// Describes the table of copies, which has no columns if it is not there.
  [[nodiscard]] const TableFacts& copies_facts() const noexcept { return copies_facts_; }
  /// Returns the key columns of the user's table, which the copies also have.
  [[nodiscard]] const std::vector<std::string>& key() const noexcept { return key_; }
  /// Returns the model under which the table of copies is adopted.
  [[nodiscard]] TableModel model() const;

  /// Creates the table and the trigger or fits them to the user's table, and copies the rows that have no copy yet.
  /// Changes are logged. `is_first` says that no `init` has completed before.
  void create_or_update(bool is_first, const LogSink& log);
  /// Returns the statements that do what create_or_update() does in a database without the table and the trigger.
  [[nodiscard]] std::vector<std::string> creation_script() const;
  /// Return the name and the text of the note that records which copied column serves each field.
  /// The next `init` compares it with the mapping to find fields that have moved to another column.
  [[nodiscard]] std::string field_map_entry_name() const;
  [[nodiscard]] std::string field_map_entry_text() const;
  /// Throws StorageError `schema` when the trigger was made for another mapping or filter.
  void require_current_trigger();
  /// Returns whether the user's table has a trigger for this table of copies, of whatever mapping.
  [[nodiscard]] bool has_any_trigger() { return !triggers().empty(); }

  /// Reports whether the trigger runs and the copies' columns are wide enough, and whether any of the `among` rows with
  /// the highest keys lacks a copy.
  [[nodiscard]] Finding health_finding(std::int64_t among);
  /// Copies new rows unless the trigger exists. Call it in a transaction, on one connection at a time.
  void copy_rows_unless_triggered();
  /// Locks the originals of these copies without waiting, and returns the copies whose originals others have locked.
  [[nodiscard]] std::set<std::int64_t> try_lock_originals(std::span<const std::int64_t> ids);
  /// Returns SQL for the RowChange of the copy whose delivery row is `d`. It compares the due time, or `all` columns.
  [[nodiscard]] std::string change_sql(bool all) const;
  /// Gives these copies the values that their originals have now.
  void copy_again(std::span<const std::int64_t> ids);
  void cancel(std::span<const std::int64_t> ids);
  /// Returns referenced_condition() for the copies: it holds for those whose originals must stay.
  [[nodiscard]] std::string referenced_original_condition();
  /// Deletes the originals before their copies are deleted, since a row without a copy would be delivered again.
  void remove_originals(std::span<const std::int64_t> ids);

 private:
  using Column = TableFacts::Column;
  struct Trigger {
    std::string name;
    bool is_enabled{false};     ///< The trigger is enabled for those who write the table.
    bool is_up_to_date{false};  ///< If not, `init` replaces the trigger's function (PostgreSQL).
  };

  /// Reads the table of copies, and derives the parts of the SQL from both tables.
  void build_sql_fragments();
  void build_trigger_fragments();
  [[nodiscard]] std::string render(std::string_view name, PlaceholderValues more = {}) const;
  [[nodiscard]] std::string join_formatted_columns(const std::vector<std::string>& names, const char* form,
                                                   const char* separator = ", ") const;
  [[nodiscard]] std::string copy_all_rows_sql(bool as_delivered) const;
  [[nodiscard]] bool is_used_in_calculations(const Column& original) const;
  /// Returns the column's copy as a new table gets it.
  [[nodiscard]] Column desired_copy_column(const Column& original) const {
    return dialect_.copy_column_for(original, is_used_in_calculations(original));
  }
  /// Returns the column's copy as it is, or as it will be created.
  [[nodiscard]] Column copy_column_named(const std::string& name) const;
  /// Returns SQL that converts the column of the original `t` for its copy.
  [[nodiscard]] std::string value_for_copy(const std::string& name) const;
  /// Returns whether the column's copy is there, and can't hold all its values.
  [[nodiscard]] bool is_copy_column_too_narrow(const Column& original) const;
  /// Returns the triggers that `init` created on the user's table for this table of copies.
  [[nodiscard]] std::vector<Trigger> triggers();
  /// Returns whether the trigger for the present mapping and filter is among them, and runs.
  [[nodiscard]] bool has_active_copy_trigger(const std::vector<Trigger>& all) const;
  [[nodiscard]] Finding missing_trigger_finding() const;

  // The steps of create_or_update().
  void execute(const std::string& sql, const std::string& doing);
  /// A field had the column `from_column` of the copies at the last `init`, and now has `to_column`.
  struct MovedField {
    std::string from_column;
    std::string to_column;
  };
  [[nodiscard]] std::map<std::string, std::string> columns_by_field() const;
  [[nodiscard]] std::vector<std::string> lacking_columns() const;
  [[nodiscard]] bool has_unfinished_values(const std::string& column);
  /// Return the fields whose column has changed since the last `init`: the first by the note, and the second by a guess
  /// where there is none. Both throw StorageError `schema` if unfinished events could lose their values.
  [[nodiscard]] std::vector<MovedField> moved_fields();
  [[nodiscard]] std::vector<MovedField> infer_moved_fields();
  /// Returns the columns that it has added or renamed.
  [[nodiscard]] std::vector<std::string> add_or_rename_columns(const std::vector<MovedField>& moves,
                                                               const LogSink& log);
  void copy_moved_field_values(const MovedField& move);
  /// Returns the columns that it has changed.
  [[nodiscard]] std::vector<std::string> widen_columns(const LogSink& log);
  /// Returns whether it has created the trigger.
  bool renew_trigger(bool columns_changed, const LogSink& log);

  Statements statements_;
  const Dialect& dialect_;
  TableModel model_;
  TableFacts original_facts_;
  std::string table_;
  TableFacts copies_facts_;
  std::vector<std::string> key_;
  std::vector<std::string> copied_columns_;  ///< The key's columns, followed by the other mapped ones.
  PlaceholderValues sql_fragments_;
  std::string triggers_sql_;
  std::string catch_up_sql_;
  std::string remove_sql_;
  std::string copy_again_sql_;
  std::string cancel_sql_;
  std::string select_with_original_sql_;
  std::string lock_originals_sql_;
  bool had_copy_trigger_{false};
  std::chrono::steady_clock::time_point next_trigger_check_{};
};

}  // namespace waybill::backends
