#pragma once
// Tables: made, brought up to date, checked.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/adopted_table.hpp"
#include "common/missing_part.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// What published() is quick with.
inline constexpr std::string_view kPublishedIndexSql =
    "ALTER TABLE biz_outbox_event ADD KEY idx_published (publish_status, last_publish_time)";

[[nodiscard]] std::int64_t newest_version() noexcept;
/// Throws StorageError `denied` if the user may not read it: the catalogue hides such a table as if it were missing.
[[nodiscard]] bool has_table(Statements& statements, std::string_view name);
/// 0: no tables of ours.
[[nodiscard]] std::int64_t schema_version(Statements& statements);
/// Runs the migrations that are missing, and makes what the database has lost of the others. DDL commits by itself, so
/// every step may be repeated; two processes take turns.
void migrate(Connection& connection, const MysqlOptions& options);
/// Throws StorageError (schema) unless the tables are those of this build.
void require_current(Statements& statements, const std::string& where);
/// What the database lacks of the tables and indexes that our statements rely on; with an adopted table: of what that
/// one works with.
[[nodiscard]] std::vector<backends::MissingPart> missing_parts(Statements& statements,
                                                               const backends::AdoptedTable* adopted);
/// Name -> columns, joined by commas, of the indexes of a table.
[[nodiscard]] std::map<std::string, std::string> indexes_of(Statements& statements, std::string_view table);
/// True when idx_status_retry_time has retry_count as its third column, as in the seed.
[[nodiscard]] bool claim_index_is_the_seeds(Connection& connection);

}  // namespace waybill::mysql
