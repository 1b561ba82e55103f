#pragma once
// Finds broken pages by the rules of the file format alone. SQLite's own checks also run the functions, collations and
// modules of the tables, and report what they can't run, or what gives another result here, as damage.

#include "features/salvage/sqlite_definitions.hpp"
#include "sqlite/schema/sqlite_own_tables.hpp"

namespace waybill::sqlite::salvage {

/// The result of checking a file's pages.
struct PageCheckResult {
  SchemaEntries definitions;
  std::string first_damage_description;  ///< In words. Empty if there is none.
  TableNames broken_tables;              ///< The tables that have a broken page, or whose indexes have one.
  bool is_file_broken{false};            ///< The header, the definitions, the free list or the pointer map is broken.
  /// How many pages the inspected tables have with their indexes, if they are whole.
  std::int64_t btree_page_count{0};
};

/// Reads the header and the definitions.
[[nodiscard]] PageCheckResult inspect_definitions(const RawFile& file, BtreeReader& reader);
/// Reads those, the free list, and the trees of the tables in `only`, or of all for a nullptr. Its memory is a bit for
/// each page.
[[nodiscard]] PageCheckResult inspect_pages(const RawFile& file, BtreeReader& reader, const TableNames* only);

}  // namespace waybill::sqlite::salvage
