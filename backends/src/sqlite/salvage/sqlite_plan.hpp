#pragma once
// Decides what a salvage does with each table of a damaged file: copy its pages, or rebuild it from its readable rows.

#include "sqlite/salvage/sqlite_page_check.hpp"

namespace waybill::sqlite::salvage {

/// The decision for a table also applies to its indexes. A table that is neither in `copied` nor in `left_broken` is
/// rebuilt from its readable rows.
struct SalvagePlan {
  Definitions definitions;
  TableNames own;
  TableNames copied;           ///< They are whole, so their pages are copied as they are.
  TableNames left_broken;      ///< Only the application could rebuild them, so their pages are copied too.
  bool mends_anything{false};  ///< Otherwise the file is not replaced.
};

/// Returns whether Waybill may insert this table's rows again: see needs_no_functions(). `own` is a result of
/// own_tables(), and `trees` one of Definitions::trees_of().
[[nodiscard]] bool can_rebuild(std::vector<Definition> trees, const TableNames& own);

[[nodiscard]] SalvagePlan plan_salvage(const Inspection& found, const TableNames& own);

/// Says why these tables stay broken.
[[nodiscard]] std::string left_broken_words(const TableNames& tables);

}  // namespace waybill::sqlite::salvage
