#pragma once
// The tables that one source follows: that of its mapping, or all that fit the pattern of the option `tables`.

#include "features/log/log_options.hpp"
#include "features/log/log_table.hpp"

namespace waybill::logs {

/// Lists the followed tables, and caches a LogTable for each. Confined to the thread of its connection. Throws
/// StorageError.
///
/// Each table of a pattern is named SCHEMA.TABLE. A source without a pattern has one table, whose name here is empty.
class LogTables {
 public:
  LogTables(backends::Statements& statements, const LogOptions& options, LogTable::ServerTraits server);

  /// Returns the pattern with its schema in front, or an empty text for a single table.
  [[nodiscard]] const std::string& pattern() const noexcept { return pattern_; }
  /// Returns whether SCHEMA.TABLE fits the pattern, and is not among the option `other_tables`.
  [[nodiscard]] bool matches_pattern(const std::string& name) const;
  /// Returns the names of an option such as `other_tables`, each as a pattern with a schema.
  [[nodiscard]] std::vector<std::string> patterns_in_option(const char* option) const;
  [[nodiscard]] bool is_listed_in(const char* option, const std::string& name) const;
  /// Returns the sorted names of the server's tables that match the pattern. Throws `schema` if there is none.
  [[nodiscard]] std::vector<std::string> matching_table_names();
  [[nodiscard]] bool has_table(const std::string& name) {
    return std::ranges::binary_search(matching_table_names(), name);
  }
  /// Returns the matching tables that are followed: those that are not suspended, and within restrict_to().
  [[nodiscard]] std::vector<std::string> names();
  /// Limits names() to these tables. The limit is ignored if the server has none of them.
  void restrict_to(std::map<std::string, std::uint64_t> members) { member_tables_ = std::move(members); }
  /// Removes these tables from names().
  void set_suspended(std::map<std::string, std::uint64_t> suspended) { suspended_tables_ = std::move(suspended); }
  /// Returns a name or a name_or_pattern() with its schema in front.
  [[nodiscard]] std::string qualified_name(const std::string& name);
  /// Returns whether a source with this name_or_pattern() follows the table of that name.
  [[nodiscard]] bool label_covers(const std::string& label, const std::string& name);
  /// Names the table that the source followed alone, under the empty name, before it was given a pattern.
  void set_former_single_table(std::string name) { former_single_table_ = std::move(name); }
  /// Translates a name that was saved before the source changed from a single table to a pattern, or back.
  [[nodiscard]] std::string current_name_of(const std::string& name);
  /// Returns the table's cached description. A table that was dropped is assumed to be like the other tables.
  [[nodiscard]] LogTable& at(const std::string& name);
  /// Reads the table's definition again.
  [[nodiscard]] LogTable& reload_table(const std::string& name);
  /// Returns a table that fits the mapping.
  [[nodiscard]] LogTable& any_table() {
    return tables_.empty() ? at(first_table_fitting_mapping().name()) : tables_.begin()->second;
  }
  /// Returns the pattern, or the name of the single table.
  [[nodiscard]] std::string name_or_pattern() { return pattern_.empty() ? any_table().facts().name : pattern_; }
  /// Returns whether the table with this name_or_pattern() exists. It is always true for a pattern.
  [[nodiscard]] bool exists(const std::string& label);

 private:
  [[nodiscard]] LogTable load_table(const std::string& name);
  [[nodiscard]] LogTable first_table_fitting_mapping();
  [[nodiscard]] backends::Statements& statements_in(const std::string& database);

  backends::Statements& statements_;
  const Options url_options_;
  const TableModel model_;
  const LogTable::ServerTraits server_traits_;
  std::string schema_;  ///< The connection's default schema.
  std::string pattern_;
  std::string former_single_table_;
  /// Copies of LogPosition::followed_tables and LogPosition::suspended_tables, of which only the keys are used. The
  /// member tables are the matching tables that the reader has accepted. A suspended table matches too, but its rows
  /// are not sent, as when it looks like a backup of the outbox (see log_reader.cpp).
  std::map<std::string, std::uint64_t> member_tables_;
  std::map<std::string, std::uint64_t> suspended_tables_;
  std::map<std::string, backends::Statements> statements_by_database_;
  std::map<std::string, LogTable> tables_;
};

}  // namespace waybill::logs
