#pragma once
// Translates the user's mapping (a TableModel) of an application's existing ("adopted") table into SQL.
//
// Waybill's queries are written for its own outbox. To run them on another table, AdoptedTable supplies an SQL
// expression for each field and each status, and fills those into the queries' placeholders. In that SQL, `t` is the
// application's table. `d` is the delivery table, where a row is "registered" to hold its leases and retries. See
// docs/contributing/existing-tables.md.

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/column_times.hpp"
#include "sql/schema/table_facts.hpp"
#include "sql/table.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// Returns the model with its column names in the table's letter case. A column that holds a field within its JSON is
/// listed under json_container_key(). Throws StorageError `schema` if a column is missing.
[[nodiscard]] TableModel with_actual_column_names(const TableFacts& facts, TableModel model);
/// The columns that tell the table's rows apart. Throws StorageError `schema` when there are none.
[[nodiscard]] std::vector<std::string> key_of(const TableFacts& facts, const TableModel& model);

/// A mapping that has been checked against its table, with the SQL fragments that follow from both. Immutable.
class AdoptedTable {
 public:
  /// Throws StorageError `schema`, with what is wrong and what to do. Where `facts` are those of a table of copies,
  /// `original_key` names its columns that hold the key of the user's table.
  AdoptedTable(TableModel model, TableFacts facts, std::shared_ptr<const TimeColumnSql> times, const Dialect& dialect,
               std::vector<std::string> original_key = {});

  [[nodiscard]] const TableModel& model() const noexcept { return model_; }
  /// `table 'outbox'`, for messages.
  [[nodiscard]] std::string name() const { return "table '" + model_.table + "'"; }
  /// Returns whether the key is one integer column that also gives the events' order, and so serves as their id.
  /// Otherwise the delivery table assigns the ids.
  [[nodiscard]] bool key_is_id() const noexcept { return key_is_id_; }
  /// Returns whether event numbers are made of an integer key, which a database may give to another row later
  /// (adopted_key_reuse.hpp).
  [[nodiscard]] bool is_numbered_by_key() const noexcept { return is_numbered_by_key_; }
  [[nodiscard]] const std::vector<std::string>& key() const noexcept { return key_; }
  /// Returns the key's columns as SQL, in the order of their index, or none if a range of them can't be searched.
  [[nodiscard]] const std::vector<std::string>& range_key_columns() const noexcept { return range_key_columns_; }
  [[nodiscard]] const TableFacts& facts() const noexcept { return facts_; }
  [[nodiscard]] const TimeColumnSql& times() const noexcept { return *times_; }
  /// Returns whether the key is the id and may be negative.
  [[nodiscard]] bool has_signed_ids() const;
  /// Returns whether a claim updates the application's row too, because that has a status or columns for it.
  [[nodiscard]] bool writes_back_claims() const;
  [[nodiscard]] bool maps_field(std::string_view column) const {
    return model_.columns.count(std::string(column)) != 0;
  }
  /// Returns whether the field comes from a column, or from a part of one.
  [[nodiscard]] bool reads_field(std::string_view name) const { return source_column_of(name) != nullptr; }
  /// Returns whether a row can say when it is due.
  [[nodiscard]] bool reads_due_time() const;
  /// Returns a query for the key as text, create_time, aggregate_type and aggregate_id of the 1,000 rows with the
  /// highest keys that meet the condition, the highest first. It needs key_is_id().
  [[nodiscard]] std::string highest_rows_sql(std::string_view condition) const;
  /// Returns whether the event number has a unique column, without which append() could not detect a duplicate.
  [[nodiscard]] bool has_unique_event_no() const;
  /// Returns whether the table has an archive and daily counts. Only biz_message_event has them, and in SQLite only if
  /// its times are in Waybill's format.
  [[nodiscard]] bool has_archive() const;
  /// An INSERT of one event with the columns that the table has; insert_values() gives its values in order. Throws
  /// StorageError `invalid` when the table has no unique event number.
  [[nodiscard]] std::string insert_event_sql() const;
  using Value = std::variant<std::nullptr_t, std::int64_t, std::string_view, Timestamp>;
  /// Throws InvalidEvent for a field that is set and has no column. The values refer to the event.
  [[nodiscard]] std::vector<Value> insert_values(const NewEvent& event, Timestamp now) const;
  /// Returns the result of an append. A duplicate is compared only in the fields that the table stores. Throws
  /// StorageError `invalid` if the row can't be read.
  [[nodiscard]] AppendResult append_result_of(bool inserted, const std::optional<Event>& stored,
                                              const NewEvent& event) const;

  /// Returns the substitutions that make the outbox's queries work on the delivery table.
  [[nodiscard]] TableTexts delivery_table_texts() const;
  /// Returns the views in which to search for this event number, the likeliest first. Each comes with its parameter,
  /// which may be any bytes.
  [[nodiscard]] std::vector<std::pair<View, std::string>> lookups_for_event_no(std::string_view event_no) const;
  /// Returns whether the columns' types allow a row that is not a valid event.
  [[nodiscard]] bool may_have_invalid_rows() const { return sql_fragments_.at("flaw") != "NULL"; }
  /// Returns the substitutions that make the outbox's read-only queries work on the join of both tables. Without
  /// key_is_id(), only registered rows have an id.
  [[nodiscard]] TableTexts view_texts(View view) const;
  /// Returns the substitutions that make the maintenance queries work on the table itself and its archive, which needs
  /// has_archive(). Counters work for every table, and are kept under `scope`.
  [[nodiscard]] TableTexts upkeep_texts(const std::string& scope) const;
  /// Fills this table's fragments into a query: `{source}`, `{delivery}`, `{key}` and so on.
  [[nodiscard]] std::string render(std::string_view text) const;

  /// Fills in the script `create_delivery_table`, which is passed as `text`.
  [[nodiscard]] std::string render_delivery(std::string_view text) const;
  /// The same from the model alone. The defaults are for a table that is known to have a whole-number key `id`.
  [[nodiscard]] static std::string render_delivery(std::string_view text, const TableModel& model,
                                                   const std::string& key_definition = {},
                                                   const std::string& key_constraint = {});
  /// Throws the error for a row whose status the mapping does not know.
  [[noreturn]] void refuse_status(std::string_view value) const;
  /// Throws StorageError `invalid` when no column tells when a row was finished.
  void require_finished_time() const;
  /// Throws StorageError `invalid` if the table does not support that use.
  void require(Table::Use use) const;

  /// Reports whether an index serves the search for new rows, and whether a column gives their order. Whether a partial
  /// index serves is taken from the database's `plan` of that search.
  [[nodiscard]] std::vector<Finding> findings(std::string_view plan) const;

 private:
  [[nodiscard]] static std::vector<std::pair<std::string_view, Value>> fields_of(const NewEvent& event, Timestamp now);
  [[nodiscard]] NewEvent with_stored_unmapped_fields(const Event& stored, NewEvent event) const;
  void check_status() const;
  void find_indexes();
  void build_sql_fragments();
  void build_status_fragments();
  void build_registration_fragments();
  void build_rereading_fragments();
  [[nodiscard]] bool is_table_of_copies() const { return user_visible_key_ != key_; }

  [[nodiscard]] const TableFacts::Column* column(std::string_view name) const { return facts_.column(name); }
  [[nodiscard]] std::string aliased_column_sql(std::string_view name) const;  ///< `t`.`column`, or empty
  [[nodiscard]] std::string status_literal(const std::string& value) const;
  [[nodiscard]] std::string status_in_condition(std::initializer_list<const std::vector<std::string>*> values) const;
  /// Returns the first value of the first list that is not empty.
  [[nodiscard]] std::string first_status_literal(std::initializer_list<const std::vector<std::string>*> values) const;
  [[nodiscard]] std::string now_sql() const { return std::string(dialect_->traits().now_sql); }

  [[nodiscard]] std::string_view status_field_name() const {
    return uses_published_time_as_status_ ? "published_time" : "publish_status";
  }
  [[nodiscard]] std::string constant_template_sql(std::string_view value) const;

  // Keys, event numbers and fingerprints, which identify a row.
  using Column = TableFacts::Column;
  void find_key();
  void build_key_fragments();
  void build_key_range_fragments();
  [[nodiscard]] const Column& first_key() const { return *column(key_.front()); }
  [[nodiscard]] std::string key_text_sql() const;
  /// Returns SQL for the table's name, followed by the suffix.
  [[nodiscard]] std::string table_name_literal_sql(const std::string& suffix) const;
  [[nodiscard]] std::string event_no_from_key_sql() const;
  [[nodiscard]] std::string generation_suffix_sql() const;
  [[nodiscard]] bool has_separate_event_no_column() const;
  [[nodiscard]] bool needs_row_fingerprint() const;
  [[nodiscard]] std::pair<std::string, std::string> fingerprint_sql_and_prefix() const;
  [[nodiscard]] std::string same_row_condition() const;

  // Where a field comes from.
  void resolve_json_path_fields();
  /// Returns the field's column or its part of one, or nullptr.
  [[nodiscard]] const Column* source_column_of(std::string_view name) const;
  /// Returns the model's constant as plain text, or nothing.
  [[nodiscard]] std::string mapped_constant(std::string_view name) const;
  [[nodiscard]] std::string time_field_sql(std::string_view name) const;
  [[nodiscard]] std::string content_type_item_sql() const;
  [[nodiscard]] std::string header_items_sql() const;
  /// Returns SQL for the payload or the headers, as raw_value.hpp describes it, or nothing if there are no headers.
  [[nodiscard]] std::string raw_value_sql(std::string_view name) const;
  [[nodiscard]] bool delayed_events_skip_order() const;
  [[nodiscard]] std::string ordering_aggregate_type_sql() const;
  /// Returns whether append() can store an event so that it is read back the same.
  [[nodiscard]] bool can_round_trip_events() const;

  // Converting values, and detecting invalid ones.
  [[nodiscard]] const Column& mapped_column(std::string_view name) const;
  [[nodiscard]] std::string column_value_sql(const Column& theirs) const { return dialect_->column_value_sql(theirs); }
  [[nodiscard]] std::string invalid_text_cases_sql(std::string_view name) const;
  [[nodiscard]] bool may_be_too_long(std::string_view name) const;
  [[nodiscard]] std::string as_int(const Column& theirs, const std::string& otherwise) const;
  [[nodiscard]] std::string valid_key_condition() const;
  [[nodiscard]] std::string invalid_reason_sql() const;
  [[nodiscard]] std::string undiscoverable_reason_sql() const;

  /// Returns SQL for a field of the event, from the application's row alone.
  [[nodiscard]] std::string source_field_sql(std::string_view name) const;
  /// Does the same, but takes the delivery state from the delivery row if there is one.
  [[nodiscard]] std::string effective_field_sql(std::string_view name) const;
  /// A row that is finished in `t` is finished, whatever `d` says. Otherwise `d` decides, if the row is registered.
  [[nodiscard]] std::string effective_status_sql() const;
  [[nodiscard]] std::string left_in_progress_condition() const;
  [[nodiscard]] std::string registration_status_sql() const;
  [[nodiscard]] bool retries_at_once() const;
  [[nodiscard]] std::string registration_due_time_sql() const;
  [[nodiscard]] std::string registration_value_sql(std::string_view name) const;
  [[nodiscard]] std::string first_value_sql(std::string_view name) const;
  /// Returns the SET list of the UPDATE that copies the delivery state from `d` to the mapped columns of `t`.
  [[nodiscard]] std::string write_back_assignments_sql() const;
  [[nodiscard]] std::string written_back_status_sql() const;

  TableModel model_;
  TableFacts facts_;
  std::shared_ptr<const TimeColumnSql> times_;
  const Dialect* dialect_;
  /// A pseudo-column for each field that lies within JSON, except for the payload and the headers.
  std::map<std::string, Column, std::less<>> json_path_fields_;
  std::vector<std::string> key_;
  std::vector<std::string> range_key_columns_;
  std::vector<std::string> user_visible_key_;  ///< It is key_, or for copies the key of the original table.
  bool key_is_id_{false};
  bool is_numbered_by_key_{false};
  bool uses_published_time_as_status_{false};  ///< A row is pending while its published_time is NULL.
  std::string key_index_;                      ///< It is empty if the key is SQLite's rowid.
  std::string status_index_;                   ///< An index that begins with the status, or empty.
  bool is_status_index_ordered_{false};        ///< That index also returns the rows in their order.
  PlaceholderValues sql_fragments_;
};

}  // namespace waybill::backends
