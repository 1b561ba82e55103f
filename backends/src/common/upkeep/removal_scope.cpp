#include "common/upkeep/removal_scope.hpp"

#include <cstdlib>

#include "common/dialect.hpp"
#include "common/rollup.hpp"
#include "common/subscription_tables.hpp"

namespace waybill::backends {
namespace {

void add_key_bound(const Table& table, Statement& statement, const KeyValue& key) {
  if (key.type == Statement::Type::integer)
    table.add_key(statement, std::strtoll(key.text.c_str(), nullptr, 10));
  else if (key.type == Statement::Type::bytes)
    statement.add_bytes(key.text);
  else if (!key.is_null())
    statement.add(key.text);
}

}  // namespace

Statement& search_within(const Table& table, const KeySearch& search, const KeyBounds& keys,
                         std::optional<Timestamp> before, std::size_t limit) {
  // Where the query numbers its own two parameters, the bounds come after them.
  const bool is_numbered = before && search.statements.driver().dialect->traits().numbered_parameters;
  std::string conditions;
  char place = '3';
  for (const KeyValue* bound : {&keys.after, &keys.last}) {
    if (bound->is_null()) continue;
    conditions.append(" AND ").append(search.key).append(bound == &keys.after ? " > ?" : " <= ?");
    if (is_numbered) conditions += place++;
  }
  if (!search.unowed.empty()) conditions.append(" AND ").append(search.unowed);
  const std::size_t form =
      (search.unowed.empty() ? 0U : 1U) | (keys.after.is_null() ? 0U : 2U) | (keys.last.is_null() ? 0U : 4U);
  Statement& query =
      search.statements.get(search.text, kMainTable, {{"unowed", conditions}, {"table", kMainTable}}, form);
  if (before) query.add(*before);
  if (is_numbered) query.add(limit);
  add_key_bound(table, query, keys.after);
  add_key_bound(table, query, keys.last);
  return is_numbered ? query : query.add(limit);
}

Statement& finished_within(Table& table, std::string_view name, const KeyBounds& keys, Timestamp before,
                           std::size_t limit) {
  return search_within(table, {table.upkeep(), table.upkeep().text(name), unowed(table)}, keys, before, limit);
}

}  // namespace waybill::backends
