#pragma once
// Maps a row from a database's log to an event. A polling store applies the same mapping in SQL. That is not possible
// here, because the row may be gone from the table by the time it is read. tests/integration/log/mapping_test.py
// checks that both implementations agree.

#include <array>
#include <memory>
#include <span>
#include <unordered_map>

#include "core/internal/table_mapping.hpp"
#include "features/log/log_position.hpp"
#include "sql/remote/remote_connection.hpp"
#include "sql/times/time_zone.hpp"
#include "waybill/change_log.hpp"
#include "waybill/table_model.hpp"

namespace waybill::logs {

/// A column's value as SELECT shows it: text in UTF-8, bytes unchanged, and nullopt for NULL.
using Value = std::optional<std::string_view>;

/// LogTable::fields_ begins with these fields, so that their indexes are known at compile time.
inline constexpr std::array<std::string_view, 20> kFieldNames{"event_no",
                                                              "aggregate_type",
                                                              "aggregate_id",
                                                              "event_type",
                                                              "event_source",
                                                              "topic",
                                                              "publish_channel",
                                                              "routing_key",
                                                              "trace_id",
                                                              "remark",
                                                              "event_version",
                                                              "max_retry_count",
                                                              "next_retry_time",
                                                              "create_time",
                                                              "event_payload",
                                                              "event_headers",
                                                              detail::kContentTypeField,
                                                              detail::kKeyTypeField,
                                                              detail::kWhileDelayedField,
                                                              detail::kDelayField};

/// A row as an event, together with what the reader needs to know about the row itself.
struct MappedRow {
  LogEvent log_event{};
  RankedFingerprint ranked_fingerprint{};
  /// A number that rises within the table, if a column does. It is compared with the table's "floor", below which lie
  /// the rows that the operator chose to skip (log_reader.cpp).
  std::uint64_t order_value{kUnknownFloor};
  std::optional<Timestamp> due_at{};
  std::optional<Timestamp> created_at{};  ///< The row's own create_time, if it has one.
  bool is_numbered_by_key{false};         ///< The number is made of the key, or is a column of integers.
  bool is_in_assumed_zone{false};         ///< `created_at` has no time zone, and the user has not configured one.
};

/// The definition and the mapping of one followed table, as they were when this object was made. Confined to the thread
/// of its connection. Throws StorageError.
///
/// A row in the log has the columns that the table had when the row was written, which may differ from today's. So the
/// caller first passes those columns to bind_columns(), which resolves each field of the event to a column once.
/// map_row() then maps each row without looking up any name.
class LogTable {
 public:
  struct SortTerm {
    std::string expression;  ///< An SQL expression, in which the table's alias is `t`.
    Column column;           ///< The type of that expression.
  };
  /// The order in which the table's rows are read.
  struct SortOrder {
    std::vector<SortTerm> terms{};
    /// A hash of the terms. An interrupted read can continue after its last row only while this hash is unchanged. It
    /// is empty if the terms' values can't be compared exactly.
    std::string terms_hash{};
    std::string order_warning{};      ///< Says why this may not be the order of commits, or is empty.
    bool depends_on_text_key{false};  ///< Where the other terms are equal, a key decides that need not rise.
  };
  /// What differs between the servers.
  struct ServerTraits {
    /// Times in columns whose type begins with this are in UTC, unless they have an offset.
    std::string_view utc_type_prefix;
    /// Returns SQL that turns a text parameter into a value that compares like those of the column.
    std::string (*typed_parameter_sql)(const Column&);
    bool (*holds_bytes)(const Column&);
    std::string_view current_schema_query;  ///< The query returns the connection's schema.
    std::string_view tables_like_query;     ///< It returns SCHEMA.TABLE for the names LIKE its parameter.
    bool schemas_are_databases{false};
    bool sorts_nulls_first{false};
    /// A suffix that makes a SELECT wait for rows whose commit is not visible yet.
    std::string_view await_commit_clause{};
    /// A suffix for a WHERE clause that leaves out the rows which an open transaction has changed, without waiting.
    std::string_view settled_rows_clause{};
    std::string_view row_security_query{};   ///< The query returns whether the session may not see all rows of a table.
    std::string_view row_file_expression{};  ///< SQL for RELATION.FILE, where the row `t` is stored.
    /// If it is set, it returns the order in which the rows were written.
    SortOrder (*order_of_writing)(const LogTable&){nullptr};
    // A row must not change between its comparison and its deletion. Each server sets one of the next two to ensure
    // that.
    std::string_view skip_locked_clause{};  ///< A suffix that makes a SELECT lock rows, and skip locked ones.
    /// Makes the transaction that has just begun fail at a row that has changed, or that somebody else holds.
    void (*fail_on_delete_conflict)(remote::Connection&){nullptr};
  };
  /// One of the tables that fit a pattern.
  struct Shard {
    std::string name;        ///< The name that LogTables uses.
    std::string table;       ///< The name that the catalogue's queries take.
    std::string database{};  ///< The table's database, on servers whose catalogue queries take no database.
  };

  /// Throws `schema` if the model does not fit the table.
  LogTable(backends::Statements& statements, const TableModel& model, ServerTraits server, const Shard& shard);

  /// Returns the name under which LogTables knows this table.
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  /// Gives this description another name, so that it can map the rows of a dropped or renamed table.
  void assume_table_name(const std::string& name) { model_.table = name_ = name; }
  [[nodiscard]] const backends::TableFacts& facts() const noexcept { return facts_; }
  [[nodiscard]] const std::vector<std::string>& key_columns() const noexcept { return key_columns_; }
  [[nodiscard]] const ServerTraits& server_traits() const noexcept { return server_traits_; }
  [[nodiscard]] backends::Statements& statements() const noexcept { return statements_; }
  [[nodiscard]] std::string quoted_name() const;
  /// Returns whether the mapping or its filter reads the table's column of this name.
  [[nodiscard]] bool uses_column(const std::string& column) const;
  [[nodiscard]] bool has_status() const noexcept { return has_status_; }
  /// Returns whether the application can cancel an event through its row.
  [[nodiscard]] bool has_delays() const { return has_status_ && model_.columns.contains("next_retry_time"); }
  [[nodiscard]] bool has_create_time() const { return model_.columns.contains("create_time"); }
  /// Returns whether RankedFingerprint::rank comes from a number or a time.
  [[nodiscard]] bool has_rising_ranks() const;
  /// Returns whether MappedRow::order_value is the key.
  [[nodiscard]] bool is_ordered_by_key() const;
  /// Returns a MappedRow::order_value above those of all rows: 0 if there is none, or kUnknownFloor if the key can't
  /// tell.
  [[nodiscard]] std::uint64_t next_order_value() const;
  /// Returns the SQL condition for the rows that are events. It is empty if all rows are.
  [[nodiscard]] const std::string& event_condition() const noexcept { return event_condition_; }
  [[nodiscard]] SortOrder order() const;
  /// Returns a value as a parameter of ServerTraits::typed_parameter_sql() takes it.
  [[nodiscard]] std::string as_parameter(const Column& column, const std::string& value) const;

  /// Sets the columns of the rows that follow, which are the table's columns at the time those rows were written.
  void bind_columns(std::vector<Column> columns);
  /// Returns a SELECT of all rows, with the values of `more` after the table's columns, and binds those columns.
  [[nodiscard]] std::string prepare_select_sql(std::span<const SortTerm> more);
  /// Returns whether the mapping reads the bound column with this index. The caller may pass NULL for the others.
  [[nodiscard]] bool needs_column(std::size_t column) const { return is_column_needed_[column]; }

  /// Returns false for a row that has no due time, without mapping it.
  [[nodiscard]] bool may_be_delayed(std::span<const Value> values);
  /// Returns false for a row that the filter leaves out, or that was inserted as finished.
  [[nodiscard]] bool is_event(std::span<const Value> values);
  /// Maps a row. `written` replaces a missing create_time, and `generation` is LogPosition::key_generation.
  [[nodiscard]] MappedRow map_row(std::span<const Value> values, std::optional<Timestamp> written,
                                  const std::string& generation);
  /// Returns encode_word() for each part of the key, with blanks between them.
  [[nodiscard]] std::string encoded_key(std::span<const Value> values) const;
  /// Throws ConfigError if the zone of the table's times would be a guess. A source asks that at its first start.
  void require_zone() const;
  /// Returns a warning if a row's time shows that its writer has another zone than the one assumed.
  [[nodiscard]] std::string time_zone_warning(Timestamp created, std::optional<Timestamp> committed);

 private:
  static constexpr std::size_t kNoColumn = SIZE_MAX;
  /// How the mapping fills one field. bind_columns() works that out, so that no row has to look for a name.
  struct FieldMapping {
    /// A piece of a constant such as `order-{topic}`: literal text, and the index in fields_ of the placeholder after
    /// it.
    struct TemplatePiece {
      std::string text;
      std::optional<std::size_t> field{};
    };
    std::string name;
    bool is_required_field{false};
    /// It is kNoColumn for a column that was added after the row was written, which counts as NULL.
    std::optional<std::size_t> column{};
    std::vector<detail::JsonPath> json_paths{};    ///< The first path that has a value is used.
    std::optional<std::string> constant{};         ///< The value of a field that has no column.
    std::vector<TemplatePiece> template_pieces{};  ///< The constant, split at its placeholders.
  };
  class RowMapper;

  /// Returns the field's place in fields_, to which it is added if need be.
  std::size_t field_named(std::string_view name);
  void resolve_fields();
  [[nodiscard]] std::size_t resolve_column_index(const std::string& name);
  [[nodiscard]] std::vector<std::string> condition_columns() const;
  [[nodiscard]] std::string rank_column() const;
  [[nodiscard]] Duration server_utc_offset();
  [[nodiscard]] Timestamp to_utc(Timestamp local);

  backends::Statements& statements_;
  const ServerTraits server_traits_;
  std::string name_;
  const std::string database_;
  TableModel model_;
  backends::TableFacts facts_;
  std::vector<std::string> key_columns_;
  std::string event_condition_;
  bool has_status_{false};
  bool assumes_zone_{false};
  bool has_zoneless_times_{false};
  std::shared_ptr<const backends::TimeZone> zone_;
  std::pair<Duration, std::optional<Duration>> server_utc_offset_;  ///< The offset, and when it was read.

  std::vector<Column> columns_;
  std::vector<bool> is_column_needed_;
  std::vector<bool> is_column_binary_;
  std::vector<FieldMapping> fields_;
  std::vector<std::size_t> header_field_indexes_;  ///< The fields that are one header each.
  std::vector<std::size_t> key_column_indexes_;
  std::size_t rank_column_index_{kNoColumn};
  std::size_t order_column_index_{kNoColumn};
  bool has_integer_event_no_{false};
  std::vector<std::size_t> filter_column_indexes_;
  std::string condition_query_;  ///< A query that evaluates event_condition_ for the values of those columns.
  std::unordered_map<std::string, bool> filter_results_;  ///< The results of condition_query_, by its parameters.
};

}  // namespace waybill::logs
