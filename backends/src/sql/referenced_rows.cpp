// Builds the SQL condition for the rows that a foreign key of the application keeps from being deleted.

#include "sql/referenced_rows.hpp"

#include <algorithm>
#include <vector>

#include "sql/dialect.hpp"

namespace waybill::backends {
namespace {

/// A row of the query `referring_keys`.
struct ReferringKey {
  std::string parent;  ///< The table that the key refers to, spelled as `child` would be.
  std::string child;
  /// These two together are the condition that a row of `child` refers to the row at hand. A WHERE clause for the rows
  /// of `child` may stand between them.
  std::string opening;
  std::string closing;
  bool cascades;
};

std::vector<ReferringKey> keys_to(Statements& statements, const std::string& table) {
  return rows_of(statements.named("referring_keys").add(table), [](const Statement& row) {
    return ReferringKey{std::string(row.text(0)), std::string(row.text(1)), std::string(row.text(2)),
                        std::string(row.text(3)), row.integer(4) != 0};
  });
}

// `path` has the tables whose cascading keys lead from the table of events to `table`. A cascade keeps a row only if it
// reaches a row that must stay. That includes any other event, which may not have been delivered.
std::string referenced_along(Statements& statements, const std::string& table, const std::vector<std::string>& path) {
  std::string condition;
  for (const ReferringKey& key : keys_to(statements, table)) {
    // A brace would begin a placeholder. The database still enforces such a key.
    if (key.opening.find('{') != std::string::npos || key.closing.find('{') != std::string::npos) continue;
    std::vector<std::string> longer = path;
    longer.push_back(key.parent);
    std::string where;
    if (key.cascades && key.child != longer.front()) {
      if (std::ranges::count(longer, key.child) != 0) continue;
      const std::string kept = referenced_along(statements, key.child, longer);
      if (kept.empty()) continue;
      where = " WHERE " + kept;
    }
    condition.append(condition.empty() ? "" : " OR ").append(key.opening).append(where).append(key.closing);
  }
  return condition;
}

}  // namespace

// Only the answer that there is no key is remembered. A remembered condition could name a table that has been dropped.
std::string referenced_condition(Statements& statements, const std::string& table) {
  const auto now = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point& next_check = statements.next_foreign_key_check(table);
  if (now < next_check) return {};
  std::string condition = referenced_along(statements, table, {});
  if (condition.empty()) next_check = now + statements.driver().dialect->traits().foreign_key_check_interval;
  return condition;
}

// NOT would leave out every row as soon as one referring column is NULL.
std::string excluding(std::string condition, const std::string& excluded) {
  if (excluded.empty()) return condition;
  return condition + (condition.empty() ? "" : " AND ") + "CASE WHEN " + excluded + " THEN 0 ELSE 1 END = 1";
}

}  // namespace waybill::backends
