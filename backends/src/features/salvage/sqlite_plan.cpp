// Decides what the repair of a damaged SQLite file (a "salvage") does with each table: copy its pages as they are, or
// rebuild it from its readable rows.

#include "features/salvage/sqlite_plan.hpp"

#include <algorithm>

#include "core/internal/quoting.hpp"
#include "sql/schema/drift.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// A table can't be used without the indexes of its constraints, whose rows in sqlite_schema may be lost.
bool lacks_an_index(const std::vector<SchemaEntry>& trees) {
  const auto is_of_a_constraint = [](const SchemaEntry& tree) { return tree.sql.empty(); };
  return std::count_if(trees.begin(), trees.end(), is_of_a_constraint) < constraint_index_count(trees.front());
}

}  // namespace

// Returns whether the table's rows can be inserted into a new file without the application's functions or collations.
// `trees` is the table followed by its indexes, and `own` has the names of Waybill's tables. The index idx_outbox_drop
// is on an expression, but Waybill has made it, so it does not count.
bool can_rebuild(std::vector<SchemaEntry> trees, const TableNames& own) {
  const std::string table = trees.front().table;
  // SQLite's own tables have no indexes, and a delivery table has only Waybill's.
  if (table.starts_with("sqlite_") || (own.contains(table) && !standard_tables().contains(table))) return true;
  if (table == backends::kOutboxName)
    std::erase_if(trees, [](const SchemaEntry& tree) { return tree.name == "idx_outbox_drop"; });
  return needs_no_functions(trees);
}

// A table is rebuilt if it is broken, lacks the index of a constraint or has to be read anyway, provided that
// can_rebuild() allows it. Such a table appears in neither list of the plan. The pages of all others are copied, and a
// broken one among them is listed as unrepairable.
SalvagePlan plan_salvage(const PageCheckResult& found, const TableNames& own) {
  SalvagePlan plan{.definitions = found.definitions,
                   .waybill_tables = own,
                   .tables_to_copy = {},
                   .unrepairable_tables = {},
                   .repairs_anything = found.is_file_broken};
  for (const SchemaEntry& table : found.definitions.all) {
    if (table.type != "table" || table.root_page == 0) continue;
    const std::vector<SchemaEntry> trees = found.definitions.table_and_indexes_of(table.name);
    const auto is_listed = [&](const SchemaEntry& tree) { return found.broken_tables.contains(tree.table); };
    const bool is_broken = std::any_of(trees.begin(), trees.end(), is_listed);
    const bool is_incomplete = !found.definitions.is_complete && lacks_an_index(trees);
    // The losses are worked out from the rows of Waybill's tables and from the sequences, so those are always read.
    const bool is_read = own.contains(table.name) || table.name == "sqlite_sequence";
    if ((is_broken || is_incomplete || is_read) && can_rebuild(trees, own)) {
      plan.repairs_anything = plan.repairs_anything || is_broken;
      continue;
    }
    if (is_incomplete) throw StorageError(ErrorCode::corrupt, describe_unrepairable_tables({table.name}));
    (is_broken ? plan.unrepairable_tables : plan.tables_to_copy).insert(table.name);
  }
  return plan;
}

std::string describe_unrepairable_tables(const TableNames& tables) {
  std::string names;
  for (const std::string& table : tables) names += (names.empty() ? "" : ", ") + printable_line(table);
  return "only your application can rebuild the " + std::string(tables.size() == 1 ? "table " : "tables ") + names +
         ", whose indexes or columns may depend on its functions or collations";
}

}  // namespace waybill::sqlite::salvage
