#pragma once
// The tables that one source follows: that of its mapping, or all that fit the pattern of the option `tables`.

#include "log/log_options.hpp"
#include "log/log_table.hpp"

namespace waybill::logs {

/// A table of a pattern is named SCHEMA.TABLE; a single one has the empty name. Confined to the thread of its
/// connection. Throws StorageError.
class LogTables {
 public:
  LogTables(backends::Statements& statements, const LogOptions& options, LogTable::Server server);

  /// The pattern has its schema in front. It is empty for a single table.
  [[nodiscard]] const std::string& pattern() const noexcept { return pattern_; }
  /// Returns whether SCHEMA.TABLE fits the pattern, and is not among the option `other_tables`.
  [[nodiscard]] bool fits(const std::string& name) const;
  /// Returns the names of an option such as `other_tables`, each as a pattern with a schema.
  [[nodiscard]] std::vector<std::string> listed_in(const char* option) const;
  [[nodiscard]] bool is_listed_in(const char* option, const std::string& name) const;
  /// Returns the names that fit and that the server has now, in order. Throws `schema` if there is none.
  [[nodiscard]] std::vector<std::string> matching();
  [[nodiscard]] bool has(const std::string& name) { return std::ranges::binary_search(matching(), name); }
  /// Returns those of them that are followed.
  [[nodiscard]] std::vector<std::string> names();
  /// Has only these tables be followed, for as long as the server has any of them.
  void keep_to(std::map<std::string, std::uint64_t> members) { members_ = std::move(members); }
  /// Has these tables not be followed.
  void leave_out(std::map<std::string, std::uint64_t> aside) { aside_ = std::move(aside); }
  /// Returns a name or a label() with its schema in front.
  [[nodiscard]] std::string qualified(const std::string& name);
  /// Returns whether a source with this label() follows the table of that name.
  [[nodiscard]] bool covers(const std::string& label, const std::string& name);
  /// Says which table had the empty name before there was a pattern.
  void remember_single(std::string name) { single_ = std::move(name); }
  /// Returns what a table is called now that had this name under another label().
  [[nodiscard]] std::string name_now(const std::string& name);
  /// Returns the table as it was last described. One that was dropped is taken to be like the others.
  [[nodiscard]] LogTable& at(const std::string& name);
  /// Reads the table's definition again.
  [[nodiscard]] LogTable& described(const std::string& name);
  /// Returns a table that fits the mapping.
  [[nodiscard]] LogTable& any() { return tables_.empty() ? at(first_that_fits().name()) : tables_.begin()->second; }
  /// Returns the pattern, or the name of the single table.
  [[nodiscard]] std::string label() { return pattern_.empty() ? any().facts().name : pattern_; }
  /// Returns whether a table of this label() is there. A pattern always is.
  [[nodiscard]] bool exists(const std::string& label);

 private:
  [[nodiscard]] LogTable describe(const std::string& name);
  [[nodiscard]] LogTable first_that_fits();
  [[nodiscard]] backends::Statements& statements_in(const std::string& database);

  backends::Statements& statements_;
  const Options given_;
  const TableModel model_;
  const LogTable::Server server_;
  std::string schema_;  ///< That of the connection.
  std::string pattern_;
  std::string single_;
  std::map<std::string, std::uint64_t> members_;
  std::map<std::string, std::uint64_t> aside_;
  std::map<std::string, backends::Statements> in_databases_;
  std::map<std::string, LogTable> tables_;
};

}  // namespace waybill::logs
