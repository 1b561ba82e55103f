#pragma once
// Collects the statements that `init` would run, for `init --print-sql`.

#include <map>

#include "sql/statements.hpp"

namespace waybill::backends {

/// The statements of one run of `init`, with their parameters written out. Changes of rows and notes come after all
/// changes of the schema, so they find their tables. Thread-confined.
class InitScript {
 public:
  /// `real` reads the store as it is. It must outlive the script.
  explicit InitScript(Statements& real) : real_(real) {}

  /// Adds a statement that Driver::execute() was given.
  void add(std::string sql);
  /// Adds a statement that changes rows. `values` are those of its placeholders. One that would leave a note as it is
  /// is left out, so that the script of a store that is up to date is empty.
  void add_write(const std::string& sql, const std::vector<std::string>& values = {});
  /// Gives a note this value, unless it has it or `value` is empty.
  void set_note(const std::string& name, const std::string& value);
  /// Returns a note as the script leaves it so far.
  [[nodiscard]] std::optional<std::string> note(const std::string& name);

  [[nodiscard]] bool is_empty() const noexcept { return schema_changes_.empty() && writes_.empty(); }
  /// Each statement of these texts ends with a semicolon and an empty line.
  [[nodiscard]] std::string schema_changes() const;
  [[nodiscard]] std::string writes() const;

 private:
  Statements& real_;
  std::vector<std::string> schema_changes_;
  std::vector<std::string> writes_;
  std::map<std::string, std::optional<std::string>> changed_notes_;
};

/// Returns SQL for a text that no tool splits or misreads: it is plain ASCII, without a semicolon or a backslash.
[[nodiscard]] std::string text_literal(const Dialect& dialect, const std::string& text);

/// Puts an empty line between the statements of a script, so that any program can split them.
[[nodiscard]] std::string spaced_out(std::string_view script);

}  // namespace waybill::backends
