#pragma once
// The checks of a MySQL or MariaDB server that work before Waybill's tables exist: its version, whether it takes
// writes, and the account's privileges. Each returns a Finding for `waybill doctor` or for a survey of the database.

#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

[[nodiscard]] Finding server_finding(Connection& connection);
[[nodiscard]] Finding writability_finding(Connection& connection);
/// Says whether the account could create Waybill's tables and deliver from `table`, whose `status` column may be empty.
[[nodiscard]] Finding check_init_privileges(Statements& plain, const std::string& table, const std::string& status);
/// Returns the statement that gives this account those privileges on the table.
[[nodiscard]] std::string grant_sql(Statements& plain, const std::string& rights, const std::string& table);

}  // namespace waybill::mysql
