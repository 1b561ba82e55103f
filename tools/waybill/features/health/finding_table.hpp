#pragma once
// Findings as `doctor` and `setup` show them.

#include <vector>

#include "waybill/finding.hpp"

namespace waybill::cli {

[[nodiscard]] const char* level_name(Finding::Level level);
void print_table(const std::vector<Finding>& findings);

}  // namespace waybill::cli
