#pragma once
// MySQL's JSON type keeps a number as a 64-bit integer or a double, and gives no warning when it drops digits.

#include <optional>
#include <span>
#include <string>

#include "mysql/mysql_statement.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Cause and cure, if the payload's column is of that type. In the table that the statements are about.
[[nodiscard]] std::optional<std::string> rounding_of(Statements& statements);

/// Warns of the first appended event that loses digits. Thread-compatible.
class DigitWatch {
 public:
  explicit DigitWatch(LogSink log) : log_(std::move(log)) {}
  void look(Statements& statements, std::span<const NewEvent> events);

 private:
  LogSink log_;  ///< empty: nothing is left to tell
};

}  // namespace waybill::mysql
