#include "common/table_facts.hpp"

#include <algorithm>
#include <map>

#include "common/schema.hpp"

namespace waybill::backends {

const TableFacts::Column* TableFacts::column(std::string_view wanted) const {
  const auto found =
      std::find_if(columns.begin(), columns.end(), [&](const Column& one) { return one.name == wanted; });
  return found == columns.end() ? nullptr : &*found;
}

TableFacts read_facts(Statements& statements, const std::string& table) {
  const bool key_is_index = statements.driver().dialect != Dialect::sqlite;  // there it may be the row's own number
  TableFacts facts;
  facts.name = table;
  std::map<std::int64_t, std::string> key;
  for (const Query row(statements.named("table_columns").add(table)); row->next();) {
    const std::string collation = row->is_null(2) ? "" : " COLLATE " + std::string(row->text(2));
    facts.columns.push_back({std::string(row->text(0)), std::string(row->text(1)), collation,
                             static_cast<std::size_t>(row->integer(3)), row->integer(4) != 0});
    if (!key_is_index && row->integer(5) != 0) key.emplace(row->integer(5), row->text(0));
  }
  // Throws `denied` where it only seems to be missing.
  if (facts.columns.empty()) (void)has_table(statements, table);
  for (auto& [place, name] : key) facts.primary_key.push_back(std::move(name));
  for (const Query row(statements.named("table_indexes").add(table)); row->next();) {
    if (facts.indexes.empty() || facts.indexes.back().name != row->text(0))
      facts.indexes.push_back({std::string(row->text(0)), {}, row->integer(1) != 0});
    facts.indexes.back().columns.emplace_back(row->text(2));
    if (key_is_index && row->text(0) == "PRIMARY") facts.primary_key.emplace_back(row->text(2));
  }
  return facts;
}

}  // namespace waybill::backends
