#pragma once
// MySQL's JSON type keeps a number as a 64-bit integer or a double, and gives no warning when it drops digits.

#include <optional>
#include <span>
#include <string>

#include "mysql/mysql_statement.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Cause and cure, if the payload's column is of that type. No model: biz_outbox_event.
[[nodiscard]] std::optional<std::string> rounding_of(Statements& statements, const std::optional<TableModel>& model);

/// Warns of the first appended event that loses digits. Thread-compatible.
class DigitWatch {
 public:
  DigitWatch(LogSink log, std::optional<TableModel> model) : log_(std::move(log)), model_(std::move(model)) {}
  void look(Statements& statements, std::span<const NewEvent> events);

 private:
  LogSink log_;  ///< empty: nothing is left to tell
  std::optional<TableModel> model_;
};

}  // namespace waybill::mysql
