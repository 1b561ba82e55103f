#pragma once
// Helpers for programs that manage their database's schema with a migration tool of their own.

#include <string>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

struct MysqlOptions;
struct PostgresOptions;
struct SqliteOptions;

/// Returns the changes that opening the store with OpenMode::create would make, one line each, such as `create table
/// biz_event_stat`. It changes nothing and creates no file. Throws the errors that opening would throw.
[[nodiscard]] std::vector<std::string> sqlite_init_plan(const SqliteOptions& options);
[[nodiscard]] std::vector<std::string> mysql_init_plan(const MysqlOptions& options);
[[nodiscard]] std::vector<std::string> postgres_init_plan(const PostgresOptions& options);

/// Returns the SQL that leaves the database as opening it with OpenMode::create would: the whole schema of a new store,
/// the upgrade of an older one, and nothing for one that is up to date. It changes nothing. If the server does not let
/// it in, it logs a warning and returns the schema of a new store. MySQL's server must at least tell its kind. Throws
/// the errors that opening would throw.
[[nodiscard]] std::string sqlite_schema_sql_for_database(const SqliteOptions& options);
[[nodiscard]] std::string mysql_schema_sql_for_database(const MysqlOptions& options);
[[nodiscard]] std::string postgres_schema_sql_for_database(const PostgresOptions& options);

/// Returns the whole schema of a new store as SQL. The server is only asked about a table of the user's.
[[nodiscard]] std::string postgres_schema_sql(const PostgresOptions& options);

enum class MysqlServerKind { mysql, mariadb };

/// Asks the server which kind it is. The database need not exist yet. Throws StorageError `unavailable` or `denied`.
[[nodiscard]] MysqlServerKind mysql_server_kind(const MysqlOptions& options);
/// Returns the schema for one kind of server, without comments. The overload without `kind` runs on both kinds, but
/// names their collations in executable comments, which migration tools strip.
[[nodiscard]] std::string mysql_schema_sql(const MysqlOptions& options, MysqlServerKind kind);

}  // namespace waybill
