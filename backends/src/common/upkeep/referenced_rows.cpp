// Builds the SQL condition for the rows that a foreign key of the application keeps from being deleted.

#include "common/upkeep/referenced_rows.hpp"

#include <algorithm>
#include <vector>

#include "waybill/detail/text.hpp"

namespace waybill::backends {
namespace {

struct ReferringKey {
  std::string table;
  std::string columns;         ///< Quoted, with commas between them.
  std::string parent_columns;  ///< The same, in the same order.
  bool cascades;
};

// `path` leads from the table of events through cascading keys to the table that is asked about. A cascade keeps a row
// only if it reaches a row that must stay. That includes any other event, which may not have been delivered.
std::string referenced_along(Statements& statements, std::vector<std::string> path) {
  const auto read_key = [](const Statement& row) {
    return ReferringKey{std::string(row.text(0)), std::string(row.text(1)), std::string(row.text(2)),
                        row.integer(3) != 0};
  };
  std::string condition;
  for (const ReferringKey& key : rows_of(statements.named("referring_keys").add(path.back()), read_key)) {
    std::string rows = "SELECT " + key.columns + " FROM " + enclosed(key.table, '"');
    // A brace would begin a placeholder. The database still enforces such a key.
    if ((rows + key.parent_columns).find('{') != std::string::npos) continue;
    if (const std::string child = detail::folded(key.table); key.cascades && child != path.front()) {
      if (std::ranges::count(path, child) != 0) continue;
      std::vector<std::string> longer = path;
      longer.push_back(child);
      const std::string kept = referenced_along(statements, std::move(longer));
      if (kept.empty()) continue;
      rows += " WHERE " + kept;
    }
    condition.append(condition.empty() ? "(" : " OR (").append(key.parent_columns).append(") IN (" + rows + ")");
  }
  return condition;
}

}  // namespace

std::string referenced_condition(Statements& statements, const std::string& table) {
  return statements.driver().text("referring_keys").empty() ? ""
                                                            : referenced_along(statements, {detail::folded(table)});
}

// NOT would leave out every row as soon as one referring column is NULL.
std::string excluding(std::string condition, const std::string& excluded) {
  if (excluded.empty()) return condition;
  return condition + (condition.empty() ? "" : " AND ") + "CASE WHEN " + excluded + " THEN 0 ELSE 1 END = 1";
}

}  // namespace waybill::backends
