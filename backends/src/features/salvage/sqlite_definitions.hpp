#pragma once
// Reads the definitions of tables, indexes, views and triggers (the rows of sqlite_schema) from a damaged file. Their
// SQL is examined on an empty database in memory, and never run on the file.

#include <map>
#include <span>
#include <string>

#include "features/salvage/sqlite_btree.hpp"

namespace waybill::sqlite::salvage {

/// A row of sqlite_schema.
struct SchemaEntry {
  std::string type;
  std::string name;
  std::string table;  ///< The name again, unless it is an index or a trigger.
  PageNumber root_page{0};
  std::string sql;  ///< Empty for the index of a constraint.
};

struct SchemaEntries {
  std::vector<SchemaEntry> all;  ///< In the order in which they were made.
  bool is_complete{true};

  /// Returns the table, if its definition is there, and its indexes.
  [[nodiscard]] std::vector<SchemaEntry> table_and_indexes_of(const std::string& table) const;
};

/// Returns a text of the file in UTF-8.
[[nodiscard]] std::string text_of(const Field& field, int encoding);

/// Also finds the definitions below a lost page. `are_pages_whole` is the verdict of PageChecker on the first tree.
[[nodiscard]] SchemaEntries read_definitions(const RawFile& file, BtreeReader& reader, bool are_pages_whole);

/// Returns whether a disk has overwritten a part of the text. On whole pages that takes the traces of a sector of
/// zeros, ones or noise, since an application may write Latin-1 or a control character into a comment or a default.
[[nodiscard]] bool is_garbled(const SchemaEntry& definition, bool are_pages_whole);

/// Returns whether a table's rows can be inserted again without calling any function or collation. The application may
/// have replaced each of those, also SQLite's own such as lower() and NOCASE. `trees` is a result of
/// table_and_indexes_of().
[[nodiscard]] bool needs_no_functions(std::span<const SchemaEntry> trees);

/// Returns how many indexes the constraints of this table need.
[[nodiscard]] std::int64_t constraint_index_count(const SchemaEntry& table);

}  // namespace waybill::sqlite::salvage
