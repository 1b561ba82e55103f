#pragma once
// The findings of `doctor` about Galera clusters and replication.

#include <vector>

#include "mysql/mysql_connection.hpp"
#include "waybill/finding.hpp"

namespace waybill::mysql {

/// Returns no findings for a standalone server.
[[nodiscard]] std::vector<Finding> cluster_findings(Connection& connection);

}  // namespace waybill::mysql
