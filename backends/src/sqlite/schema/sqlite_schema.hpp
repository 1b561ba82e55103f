#pragma once
// Tables: creating, migrating, checking.

#include "common/table.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// Runs the migrations that are missing, makes what the store has lost of the others and mends what tools have altered,
/// in one transaction; then the delivery tables. Idempotent. Throws `schema` for a future version.
void create_tables(SqliteOptions options);
/// What the store lacks of the schema that its table works with.
[[nodiscard]] std::vector<backends::MissingPart> missing_parts(backends::Table& table);
/// What the file lacks of all that a plain `init` creates, in the order of creation.
[[nodiscard]] std::vector<backends::MissingPart> missing_own_parts(Statements& statements);
/// By its name in the texts, on the table that `statements` are about.
[[nodiscard]] bool has_index(Statements& statements, std::string_view name);
/// Runs `create` unless it is there.
void ensure_index(Statements& statements, std::string_view name, std::string_view create);

}  // namespace waybill::sqlite
