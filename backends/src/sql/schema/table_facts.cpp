// Reads the columns and indexes of a table from the database's catalogue into TableFacts.

#include "sql/schema/table_facts.hpp"

#include <strings.h>

#include <algorithm>
#include <map>

#include "sql/dialect.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::backends {

// The query table_columns returns: 0 the name, 1 the type, 2 the collation, 3 the maximum length, 4 whether it is
// nullable, 5 its place in the primary key or 0, 6 whether it is auto-increment, and 7 whether each UPDATE sets it. A
// server adds 8, the type as a definition spells it, and 9, whether the column is generated.
TableFacts read_columns(Statements& statements, const std::string& table) {
  TableFacts facts;
  facts.name = table;
  std::map<std::int64_t, std::string> key;
  for (const Query row(statements.named("table_columns").add(facts.name)); row->next();) {
    const std::string collation = row->is_null(2) ? "" : " COLLATE " + std::string(row->text(2));
    const bool is_of_server = row->columns() > 8;
    facts.columns.push_back({std::string(row->text(0)), std::string(row->text(1)), collation,
                             static_cast<std::size_t>(row->integer(3)), row->integer(4) != 0, row->integer(6) != 0,
                             row->integer(7) != 0, std::string(row->text(is_of_server ? 8 : 1))});
    facts.columns.back().generated = is_of_server && row->integer(9) != 0;
    if (row->integer(5) != 0) key.emplace(row->integer(5), row->text(0));
  }
  for (auto& [place, name] : key) facts.primary_key.push_back(std::move(name));
  return facts;
}

const TableFacts::Column* TableFacts::column(std::string_view wanted) const {
  const auto found = std::find_if(columns.begin(), columns.end(), [&](const Column& one) {
    return one.name.size() == wanted.size() && ::strncasecmp(one.name.data(), wanted.data(), wanted.size()) == 0;
  });
  return found == columns.end() ? nullptr : &*found;
}

TableFacts read_facts(Statements& statements, const std::string& table) {
  const Dialect::Traits& traits = statements.driver().dialect->traits();
  TableFacts facts = read_columns(statements, table);
  // Look for the name in another letter case. If there is no such table either, has_table() is called only so that it
  // throws if the table is merely hidden from this user.
  if (facts.columns.empty() && traits.exact_table_names) {
    const std::string name = first_text(statements.named("adopted_table_name").add(table)).value_or(table);
    if (name == table)
      (void)has_table(statements, table);
    else
      facts = read_columns(statements, name);
  }
  // There is a row for each column of each index: 0 the index's name, 1 whether it is unique, 2 the column, and on
  // PostgreSQL 3, whether the index is partial.
  for (const Query row(statements.named("table_indexes").add(facts.name)); row->next();) {
    if (row->columns() > 3 && row->integer(3) != 0) {
      facts.partial_indexes.emplace_back(row->text(0));
      continue;
    }
    if (facts.indexes.empty() || facts.indexes.back().name != row->text(0))
      facts.indexes.push_back({std::string(row->text(0)), {}, row->integer(1) != 0});
    facts.indexes.back().columns.emplace_back(row->text(2));
    if (!traits.primary_index.empty() && row->text(0) == traits.primary_index)
      facts.primary_key.emplace_back(row->text(2));
  }
  return facts;
}

}  // namespace waybill::backends
