#pragma once
// Warns when a payload will lose precision in MySQL. Its JSON type keeps a number as a 64-bit integer or a double, and
// silently drops any further digits.

#include <optional>
#include <span>
#include <string>

#include "mysql/mysql_statement.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Returns a warning with advice if the payload column of the statements' table has that type.
[[nodiscard]] std::optional<std::string> json_rounding_warning(Statements& statements);

/// Warns about the first appended event that loses digits. Thread-compatible.
class DigitWatch {
 public:
  explicit DigitWatch(LogSink log) : log_(std::move(log)) {}
  void look(Statements& statements, std::span<const NewEvent> events);

 private:
  LogSink log_;  ///< It is reset after the first such event, so that the warning comes once.
};

}  // namespace waybill::mysql
