// Finds the columns that an application has added to a table of events, so that their values go to the archive with the
// rest of each row.

#include "sql/schema/archive_columns.hpp"

#include <algorithm>

#include "common/text_lists.hpp"
#include "sql/dialect.hpp"
#include "sql/schema/drift.hpp"
#include "sql/schema/table_shape.hpp"

namespace waybill::backends {
namespace {

using AddedColumns = std::vector<TableFacts::Column>;

constexpr std::string_view kColumnHasValueSql = "SELECT 1 FROM biz_outbox_event WHERE id = ? AND {column} IS NOT NULL";

}  // namespace

AddedColumns added_columns(Statements& statements, const std::string& table) {
  std::vector<std::string> known = split_comma_list(kEventColumns);
  if (const TableModel* model = known_table(table)) {
    known.clear();
    for (const auto& [field, column] : model->columns) known.push_back(column);
  }
  known.emplace_back("archive_time");
  AddedColumns added = read_columns(statements, table).columns;
  std::erase_if(added, [&](const auto& one) {
    return one.generated || std::count(known.begin(), known.end(), to_lower_ascii(one.name)) != 0;
  });
  return added;
}

AddedColumns columns_that_archive_lacks(Statements& statements, const std::string& table) {
  AddedColumns lacking = added_columns(statements, table);
  if (lacking.empty()) return lacking;
  const TableFacts archive = read_columns(statements, table + "_archive");
  std::erase_if(lacking, [&](const auto& one) { return archive.columns.empty() || archive.column(one.name); });
  return lacking;
}

// Returns statements like `upkeep` whose list of columns includes the added ones, or nullopt if there are none. If the
// archive lacks such a column, it throws if one of the rows `ids` has a value there.
std::optional<Statements> with_added_columns(Statements& upkeep, std::span<const std::int64_t> ids) {
  const AddedColumns added = ids.empty() ? AddedColumns{} : added_columns(upkeep, upkeep.texts().table);
  if (added.empty()) return std::nullopt;
  TableTexts texts = upkeep.texts();
  const TableFacts archive = read_columns(upkeep, texts.table + "_archive");
  const auto refuse = [&](const std::string& column, const std::string& why, SchemaFault fault = SchemaFault::other) {
    throw StorageError(ErrorCode::schema,
                       "the values of column " + column + " of " + texts.table + " would be lost: " + why, fault);
  };
  for (const TableFacts::Column& column : added) {
    if (column.name.find_first_of("{}?") != std::string::npos)
      refuse(column.name, "waybill can't copy a column with a brace or a question mark in its name");
    const std::string name = upkeep.driver().dialect->quoted(column.name);
    if (const TableFacts::Column* kept = archive.column(column.name)) {
      if (!kept->generated) texts.columns += ", " + name;
      continue;
    }
    Statements own(upkeep.driver(), upkeep.texts());  // The cache of `upkeep` can't tell one column from another.
    for (const std::int64_t id : ids)
      if (first_integer(own.get(kColumnHasValueSql, nullptr, {{"column", name}}).add_id(id)))
        refuse(column.name, archive.name + " has no such column; `waybill init` adds it, unless you made that table",
               SchemaFault::outdated);
  }
  return Statements(upkeep.driver(), std::move(texts));
}

}  // namespace waybill::backends
