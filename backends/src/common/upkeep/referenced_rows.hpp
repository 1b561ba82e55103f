#pragma once
// Keeps rows that a foreign key of the application protects out of every purge, archiving and drop. The database would
// refuse to delete such a row, and with it the whole batch, and then the same batch again in each later pass.

#include <string>

#include "common/statements.hpp"

namespace waybill::backends {

/// Returns the condition that a row of `table` must stay because of a foreign key, with the table's columns
/// unqualified. It is empty if no key can keep a row, or if the dialect has no query `referring_keys`.
[[nodiscard]] std::string referenced_condition(Statements& statements, const std::string& table);

/// Returns a condition that holds where `condition` does and `excluded` does not. Either may be empty.
[[nodiscard]] std::string excluding(std::string condition, const std::string& excluded);

/// Adds to `condition`, which may be empty, that no foreign key keeps the row. `table` is kMainTable or kArchiveTable.
[[nodiscard]] inline std::string and_unreferenced(std::string condition, Statements& events, const char* table) {
  return excluding(std::move(condition), referenced_condition(events, events.texts().render(table)));
}

/// Returns the `form` for Statements::get() of a statement with this condition, which changes with the file's tables.
[[nodiscard]] inline std::size_t form_of(const std::string& condition) {
  return condition.empty() ? 0 : std::hash<std::string>{}(condition);
}

}  // namespace waybill::backends
