#pragma once
// Rows whose values are of another type than their columns: SQLite keeps what plain SQL gives it. What the producer
// wrote stays as it is, since its own queries compare by type too; only delivery's own columns are rewritten.

#include <cstdint>

#include "sqlite/sqlite_statement.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::sqlite {

/// Whether a row of kEventColumns needs repair_token_columns() before it is claimed.
[[nodiscard]] bool has_invalid_token_columns(const Statement& row);
/// Within a write transaction: version, counts and owner become values that a token can match.
void repair_token_columns(Statements& statements, std::int64_t id);
/// The same for a row that is about to be claimed; returns it as it is then.
[[nodiscard]] Event mended(Statements& statements, std::int64_t id);
/// Whether some event number is a BLOB, which the unique index takes for another one than the same text.
[[nodiscard]] bool has_byte_numbers(Statements& statements);
[[nodiscard]] Finding types_finding(Statements& statements);

}  // namespace waybill::sqlite
