#pragma once
// Works out what an SQL statement in a binary log means for the followed tables. The log has all DDL as text, and also
// the writes of any session whose binlog_format is not ROW. The functions here only scan for keywords and names; they
// do not parse the whole statement.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::mysql {

/// The name or the pattern of the tables to follow, with the renames seen so far. A single table stays the followed one
/// through its renames, until it is dropped or another table takes its name. So the copy that an online migration fills
/// is followed only from the swap on, and the original only until then.
struct FollowedTable {
  std::string database{};
  std::string table{};
  bool ignores_case{false};    ///< The server's lower_case_table_names is set.
  bool is_pattern{false};      ///< The two names are globs.
  std::string former_table{};  ///< The table has had this name too.
  /// Maps the current name of each table that has left a followed name to that name. Both are DATABASE.TABLE.
  std::map<std::string, std::string> former_names_by_current{};
  /// The former names of the tables that have got rows since they were renamed out of the pattern.
  std::set<std::string> stray_shards{};
  std::vector<std::string> excluded_patterns{};  ///< These DATABASE.TABLE patterns are left out of a pattern.
  bool wants_deletes{false};                     ///< Deleted rows are passed to the handler too.

  /// What a statement has done to a name that is followed. The names are DATABASE.TABLE.
  struct NameChange {
    std::string old_name;           ///< The followed name that the table has had last, or empty if it had none.
    std::string new_name;           ///< It is empty if the table was dropped.
    bool got_rows_outside_pattern;  ///< The table got rows in between, under a name outside the pattern.
  };

  /// Returns whether this table is followed. A shard that is renamed out of its pattern is not, because it may now be
  /// an archive or belong to another source.
  [[nodiscard]] bool matches(std::string_view in_database, std::string_view name) const;
  /// Returns DATABASE.TABLE, as `former_names_by_current` has it.
  [[nodiscard]] std::string qualified_table_name(std::string_view in_database, std::string_view name) const;
  /// Takes any statement of the log. Returns the tables that it renames to a followed name, or drops.
  std::vector<NameChange> follow_renames(std::string_view in_database, std::string_view sql);
};

/// What a statement does to a followed table.
enum class StatementEffect {
  none,
  alters,            ///< Columns may have changed their types, or have been added at the end.
  reorders_columns,  ///< Columns may also have changed their order or their names.
  truncates,         ///< The table is truncated, so keys may come again.
  replaces,          ///< The table is dropped or created again.
  inserts,           ///< Rows are inserted that the log does not show.
};

struct EffectOnTables {
  StatementEffect kind{StatementEffect::none};
  std::vector<std::string> tables{};  ///< The followed tables that the statement names, as DATABASE.TABLE.
  bool is_opaque_write{false};        ///< It may insert through a trigger, a stored function or a view.
  /// The partition of the first of `tables` that has got another table's rows, which the log does not show.
  std::string filled_partition{};

  [[nodiscard]] bool may_reorder_columns() const noexcept {
    return kind == StatementEffect::reorders_columns || kind == StatementEffect::replaces;
  }
};

/// The settings of a session that decide where a quoted text ends.
struct SessionQuoting {
  bool has_no_escapes{false};   ///< sql_mode has NO_BACKSLASH_ESCAPES.
  bool has_ansi_quotes{false};  ///< sql_mode has ANSI_QUOTES, so double quotes enclose a name.
  std::uint64_t collation{0};   ///< The number that stands for the client's character set.

  /// Reads the status variables of a statement in the log. Throws StorageError `corrupt`.
  [[nodiscard]] static SessionQuoting from_status_variables(std::string_view variables);
  /// Reads an sql_mode as the catalogue shows it.
  [[nodiscard]] static SessionQuoting from_sql_mode(std::string_view names);
};

/// Returns the statement as a session with the default settings would have written it. All functions here take
/// statements in that form.
[[nodiscard]] std::string with_default_quoting(std::string_view sql, const SessionQuoting& quoting);

/// `database` is the default one of the statement's session.
[[nodiscard]] EffectOnTables effect_on(const FollowedTable& table, std::string_view database, std::string_view sql);

/// A write to a table or a view, or the call of a routine.
struct WriteOrCall {
  std::string verb;  ///< insert, update, delete or call
  std::string database;
  std::string name;

  auto operator<=>(const WriteOrCall&) const = default;
};

/// Returns the writes and calls in a statement, or in the body of a trigger or a routine. Of a write to several tables,
/// only the first table is returned.
[[nodiscard]] std::set<WriteOrCall> writes_and_calls_in(std::string_view database, std::string_view sql);
/// Returns what a write to a view does to the first table of its definition.
[[nodiscard]] WriteOrCall write_to_base_table(const WriteOrCall& on_view, std::string_view definition);

}  // namespace waybill::mysql
