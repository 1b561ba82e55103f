#pragma once
// Keeps rows that a foreign key of the application protects out of every purge, archiving and drop. The database would
// refuse to delete such a row, and with it the whole batch, and then the same batch again in each later pass.
//
// The searches leave such rows out by a condition that is built from the catalogue. A server does not show an account
// every key, nor every table that has one. There a refusal (RowReferencedError) can still come, and the caller goes on
// without the rows that caused it.

#include <string>

#include "sql/claim/refused_row_state.hpp"
#include "sql/statements.hpp"

namespace waybill::backends {

/// A server has refused to delete a row because of a foreign key, and the transaction was rolled back.
class RowReferencedError : public RowRefusedError {
 public:
  using RowRefusedError::RowRefusedError;
};

/// Returns the condition that a row of `table` must stay because of a foreign key, with the table's columns
/// unqualified. It is empty if no key that this account can follow keeps a row.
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
