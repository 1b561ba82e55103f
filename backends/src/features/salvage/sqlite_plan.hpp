#pragma once
// Decides what a salvage does with each table of a damaged file: copy its pages, or rebuild it from its readable rows.

#include "features/salvage/sqlite_page_check.hpp"

namespace waybill::sqlite::salvage {

/// The decision for a table also applies to its indexes. A table that is neither in `tables_to_copy` nor in
/// `unrepairable_tables` is rebuilt from its readable rows.
struct SalvagePlan {
  SchemaEntries definitions;
  TableNames waybill_tables;
  TableNames tables_to_copy;       ///< They are whole, so their pages are copied as they are.
  TableNames unrepairable_tables;  ///< Only the application could rebuild them, so their pages are copied too.
  bool repairs_anything{false};    ///< Otherwise the file is not replaced.
};

/// Returns whether Waybill may insert this table's rows again: see needs_no_functions(). `own` is a result of
/// own_tables(), and `trees` one of SchemaEntries::table_and_indexes_of().
[[nodiscard]] bool can_rebuild(std::vector<SchemaEntry> trees, const TableNames& own);

[[nodiscard]] SalvagePlan plan_salvage(const PageCheckResult& found, const TableNames& own);

/// Says why these tables stay broken.
[[nodiscard]] std::string describe_unrepairable_tables(const TableNames& tables);

}  // namespace waybill::sqlite::salvage
