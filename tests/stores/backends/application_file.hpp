#pragma once
// A store in the file of an application that has its own ideas of functions and collations.

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {

class ApplicationFile : public StoreFile {
 public:
  static constexpr int kEvents = 300;

  /// The application creates the file with `script`, and then the store gets kEvents and recover=salvage.
  explicit ApplicationFile(const std::string& script, int reserved_bytes = 0);

  /// Its lower() reverses a text, and so does its own mirror(). Its NOCASE and its own `backwards` sort from Z to A.
  [[nodiscard]] SQLite::Database application() const;
  /// Returns the definitions that don't come from Waybill, the rows of these tables, and the file's settings.
  [[nodiscard]] std::string content() const;
  /// Runs SQLite's own check with the application's functions.
  [[nodiscard]] bool is_sound_for_application() const;
  /// Zeroes the middle leaf of a table or an index, and returns how many cells it had.
  std::int64_t zero_leaf_of(const std::string& tree) const;
  void zero_page(std::int64_t number) const;
  [[nodiscard]] bool was_replaced() const { return fs::exists(options.path + ".corrupt-1"); }

 private:
  std::vector<std::string> objects_;
};

/// Fills the column `name` of the table `t` with 500 rows, some of which need overflow pages.
inline constexpr const char* kFillTable = R"(;
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500)
  INSERT INTO t (name) SELECT printf('Name %d %.*c', i * 7919 % 1000, iif(i % 50, 30, 6000), 'x') FROM n)";

[[nodiscard]] std::optional<Finding> finding_named(const std::vector<Finding>& findings, std::string_view name);

}  // namespace waybill::test
