#pragma once
// Handles values whose type differs from their column's, such as a text in `version`. SQLite stores whatever an
// application's INSERT gives it. Only the columns of the delivery state are repaired. The producer's own values stay as
// they are, since its queries compare by type too.

#include <cstdint>

#include "sqlite/sqlite_statement.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::sqlite {

/// Returns whether a row of kEventColumns needs repair_token_columns() before it is claimed.
[[nodiscard]] bool has_invalid_token_columns(const Statement& row);
/// Rewrites the version, counts and owner to values that a token can match. Call it in a write transaction.
void repair_token_columns(Statements& statements, std::int64_t id);
/// Repairs a row that is about to be claimed in that way, and returns the repaired event.
[[nodiscard]] Event mended(Statements& statements, std::int64_t id);
/// Returns whether any event number is a BLOB, which the unique index tells apart from the same text.
[[nodiscard]] bool has_byte_numbers(Statements& statements);
[[nodiscard]] Finding column_types_finding(Statements& statements);

}  // namespace waybill::sqlite
