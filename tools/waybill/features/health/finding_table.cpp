// Prints the findings of `doctor` and `setup` as a table.

#include "features/health/finding_table.hpp"

#include "output/text.hpp"

namespace waybill::cli {

const char* level_name(Finding::Level level) {
  switch (level) {
    case Finding::Level::ok:
      return "ok";
    case Finding::Level::warning:
      return "warning";
    case Finding::Level::error:
      break;
  }
  return "error";
}

void print_table(const std::vector<Finding>& findings) {
  Table table{{{"LEVEL", 0}, {"CHECK", 0}, {"SEEN", 0}}};
  for (const Finding& finding : findings) {
    table.add({level_name(finding.level), finding.name, finding.detail});
    if (!finding.advice.empty()) table.add({"", "", "-> " + finding.advice});
  }
  table.print();
}

}  // namespace waybill::cli
