#pragma once
// For programs that change a database's schema in steps of their own.

#include <string>
#include <vector>

namespace waybill {

struct MysqlOptions;
struct SqliteOptions;

/// What opening the store with OpenMode::create would change, one line each, such as `create table biz_event_stat`.
/// It changes nothing, and makes no file. Throws as the opening would.
[[nodiscard]] std::vector<std::string> sqlite_init_plan(const SqliteOptions& options);
[[nodiscard]] std::vector<std::string> mysql_init_plan(const MysqlOptions& options);

enum class MysqlServerKind { mysql, mariadb };

/// Asks the server; the database need not be there yet. Throws StorageError `unavailable`, `denied`.
[[nodiscard]] MysqlServerKind mysql_server_kind(const MysqlOptions& options);
/// As mysql_schema_sql(options), which names the collations of both kinds of server in comments. This text has no
/// comment, since migration tools strip them, and so it runs on the one kind only.
[[nodiscard]] std::string mysql_schema_sql(const MysqlOptions& options, MysqlServerKind kind);

}  // namespace waybill
