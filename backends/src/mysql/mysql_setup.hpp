#pragma once
// What `doctor` finds in the way a server is set up: its settings, the user's rights, the payload's type.

#include <vector>

#include "common/table.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// Changes nothing.
[[nodiscard]] std::vector<Finding> setup_findings(Connection& connection, backends::Table& table);

}  // namespace waybill::mysql
