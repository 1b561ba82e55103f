#pragma once
// The findings of `doctor` about a server's setup: its settings, the user's privileges and the payload's type.

#include <vector>

#include "common/table.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

[[nodiscard]] std::vector<Finding> setup_findings(Connection& connection, backends::Table& table);

}  // namespace waybill::mysql
