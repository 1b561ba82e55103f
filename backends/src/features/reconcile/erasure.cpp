#include "features/reconcile/erasure.hpp"

#include <bit>

namespace waybill::backends {

void forget_attempts(Table& table, std::span<const Event> events) {
  // The text is not in sql/, whose statements are part of every build.
  static constexpr std::string_view kSql = "DELETE FROM waybill_attempt WHERE event_id = ? AND event_table = ?";
  for (const Event& event : events) table.rows().get(kSql).add_id(event.id).add(table.traits().name).run();
}

std::vector<RemovalScope> scopes_of(const Table& table, std::span<const Event> events) {
  std::vector<RemovalScope> scopes;
  if (table.traits().assigns_ids_on_discovery) return scopes;
  for (const bool is_archived : {false, true}) {
    KeyBounds keys;
    for (const Event& event : events)
      if (event.archived == is_archived) keys.among.push_back({Statement::Type::integer, std::to_string(event.id)});
    if (keys.among.empty()) continue;
    // Each length of the list is a prepared statement, so the last key is repeated up to a power of two.
    keys.among.resize(std::bit_ceil(keys.among.size()), KeyValue(keys.among.back()));
    scopes.push_back(is_archived ? RemovalScope{std::nullopt, false, keys} : RemovalScope{keys, false});
  }
  return scopes;
}

}  // namespace waybill::backends
