#pragma once
// Finds schema drift: differences between waybill's tables and those that `init` creates. `init` repairs them; relays,
// `doctor` and `check` report them. Wider columns and harmless defaults do not count as drift.

#include <optional>

#include "sql/schema/table_shape.hpp"
#include "sql/statements.hpp"
#include "waybill/finding.hpp"

namespace waybill::backends {

inline constexpr const char* kOutboxName = "biz_outbox_event";
inline constexpr const char* kJobsName = "biz_message_event";

/// An id that is this large has a time or random bits in it, and comes from a writer.
inline constexpr std::uint64_t kMinWriterAssignedId = std::uint64_t{1} << 40U;
/// A Snowflake id ends in a counter of 12 bits, so ids from different processes or milliseconds usually differ by more.
inline constexpr std::uint64_t kMinSnowflakeIdGap = 4096;

enum class TypeKind { integer, text, json, time, other };
/// A server's type. `size` compares types of one kind. It counts bits, characters or fractional digits of a second.
struct TypeCapacity {
  TypeKind kind;
  std::uint64_t size;
};

/// The parts of the comparison that depend on the database.
struct DriftCheckRules {
  std::string migrations_sql;  ///< All migrations, concatenated.
  bool has_backslash_escapes;  ///< See parse_table_shape().
  /// Reads the existing table, including its `last_assigned_id` and the collation of each text column.
  TableShape (*read)(Statements& statements, const std::string& table);
  /// Returns a type that holds all values of both columns, that of `real` if possible, or nothing if none does.
  std::string (*type_holding_both)(const ColumnShape& real, const ColumnShape& wanted);
  /// Returns the collation that the column needs, its current one if that will do.
  std::string (*required_collation)(const ColumnShape& real, const ColumnShape& wanted);
  std::string_view likely_cause;  ///< Names the tools that are known to alter tables in this database.
  bool converts_json{true};       ///< A column of the type JSON takes the values of any other column that holds JSON.
  bool leaves_user_outbox_as_is{false};  ///< A biz_outbox_event that the application made is delivered from as it is.
};

/// Returns the result of `read`, or an empty result if the user lacks the privileges for it or the table is missing.
template <class Read>
auto if_visible(Read read) {
  return tolerating({ErrorCode::denied, ErrorCode::schema}, read);
}

/// Compares two expressions, ignoring the quotes, brackets and letter case that databases change.
[[nodiscard]] bool are_equivalent_expressions(std::string_view one, std::string_view other);

/// A count of rows, with the event number of one of them.
struct RowCountWithExample {
  std::uint64_t count{0};
  std::string example;
};

/// How one column differs from its definition in the migrations.
struct ColumnDrift {
  std::optional<ColumnShape> actual;   ///< Empty if the column is missing.
  ColumnShape repaired;                ///< The repaired definition, which is never narrower than `actual`.
  std::vector<std::string> problems;   ///< Each is printed after the column's name.
  RowCountWithExample null_rows;       ///< The rows with NULL, if the column must not have any.
  bool loses_or_delays_events{false};  ///< The drift loses or delays events.
  bool needs_manual_repair{false};     ///< `init` can't repair it without guessing.
};

/// An index that is missing, or differs from its definition in the migrations.
struct KeyDrift {
  KeyShape expected;
  bool missing{false};                          ///< If false, a different key has its name.
  RowCountWithExample duplicate_event_numbers;  ///< Duplicate event numbers that prevent a unique key.
  bool loses_or_delays_events{false};
  bool needs_manual_repair{false};
};

/// All differences of one table. `actual` is the table as the database has it.
struct TableDrift {
  TableShape actual;
  std::vector<ColumnDrift> columns;
  std::vector<KeyDrift> keys;
  std::int64_t reusable_archived_id{0};  ///< The archive's highest id if the table would assign it again, otherwise 0.
  bool is_application_owned{false};      ///< The differences are the application's choice, and nothing repairs them.
};

/// Compares kOutboxName or kJobsName, and its archive. Skips a table that is missing or hidden from this user, and
/// those of the application but its outbox. It reads rows only where a difference requires it.
[[nodiscard]] std::vector<TableDrift> drift_of(Statements& statements, const DriftCheckRules& rules,
                                               const std::string& table);
/// Returns how an archive that is yet to be created will be too narrow for its table, or nullopt if it will not.
[[nodiscard]] std::optional<TableDrift> drift_of_new_archive(Statements& statements, const DriftCheckRules& rules,
                                                             const TableDrift& events);

[[nodiscard]] std::vector<Finding> drift_findings(Statements& statements, const DriftCheckRules& rules,
                                                  const std::string& table);
/// Implements Table::writer_findings(): the drift of the statements' table, and mistakes seen in its newest rows.
[[nodiscard]] std::vector<Finding> own_writer_findings(Statements& statements, const DriftCheckRules& rules);
/// Returns whether the create_time `one` is certainly later than `other`.
[[nodiscard]] bool is_written_after(Timestamp one, Timestamp other);
/// Warns `doctor` if some writers assign their own ids, and others leave them to the database.
[[nodiscard]] Finding mixed_ids_finding(Statements& statements);

/// Explains why the key can't be created, and what to do about it.
[[nodiscard]] std::string duplicate_values_advice(const std::string& table, const KeyDrift& key);

}  // namespace waybill::backends
