#pragma once
// The findings about a server that need none of Waybill's tables.

#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

[[nodiscard]] Finding server_finding(Connection& connection);
[[nodiscard]] Finding writes_finding(Connection& connection);
/// Says whether the account could create Waybill's tables and deliver from `table`, whose `status` column may be empty.
[[nodiscard]] Finding rights_before_init(Statements& plain, const std::string& table, const std::string& status);
/// Returns the statement that gives this account those privileges on the table.
[[nodiscard]] std::string grant_sql(Statements& plain, const std::string& rights, const std::string& table);

}  // namespace waybill::mysql
