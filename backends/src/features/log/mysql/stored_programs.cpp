// Searches the definitions of MySQL's triggers, stored routines and views for inserts into the followed tables. A write
// that is logged as a statement does not show such inserts, so the reader must report that it may have missed them.

#include "features/log/mysql/stored_programs.hpp"

#include "waybill/limits.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kMaxCachedActions = 10'000;

constexpr std::string_view kTriggerBodiesSql = R"(
SELECT COALESCE(action_statement, ''), CONCAT(sql_mode) FROM information_schema.triggers
WHERE event_object_schema = ? AND event_object_table = ? AND LOWER(event_manipulation) = ?)";
constexpr std::string_view kRoutineBodiesSql = R"(
SELECT COALESCE(routine_definition, ''), CONCAT(sql_mode) FROM information_schema.routines
WHERE routine_schema = ? AND routine_name = ?)";
constexpr std::string_view kViewDefinitionSql =
    "SELECT COALESCE(view_definition, ''), '' FROM information_schema.views WHERE table_schema = ? AND table_name = ?";

/// The catalogue's names have only characters of up to three bytes, and comparing them with longer ones is an error.
bool may_be_in_catalogue(const std::string& name) {
  return utf8_length(name).value_or(0) != 0 &&
         std::none_of(name.begin(), name.end(), [](unsigned char c) { return c >= 0xF0; });
}

}  // namespace

bool StoredPrograms::may_cause_insert_into(std::set<WriteOrCall> actions, const FollowedTable& table) {
  if (triggered_actions_cache_.size() > kMaxCachedActions) clear_cache();
  for (std::vector<WriteOrCall> open(actions.begin(), actions.end()); !open.empty();) {
    const WriteOrCall action = std::move(open.back());
    open.pop_back();
    if (action.verb == "insert" && table.matches(action.database, action.name)) return true;
    for (const WriteOrCall& next : triggered_actions_of(action))
      if (actions.insert(next).second) open.push_back(next);
  }
  return false;
}

// Returns the writes and calls that one action causes directly: those in the body of the called routine, or those of
// the table's triggers, or the write to a view's base table. Each query gives a body and the sql_mode that it is
// written in.
const std::set<WriteOrCall>& StoredPrograms::triggered_actions_of(const WriteOrCall& action) {
  const auto [known, is_new] = triggered_actions_cache_.try_emplace(action);
  std::set<WriteOrCall>& all = known->second;
  if (!is_new || !may_be_in_catalogue(action.database) || !may_be_in_catalogue(action.name)) return all;
  const auto bodies = [&](std::string_view sql, const auto&... more) {
    return backends::tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
      return backends::rows_of(statements_.get(sql).add(action.database, action.name, more...),
                               [](const backends::Statement& row) {
                                 return with_default_quoting(row.text(0), SessionQuoting::from_sql_mode(row.text(1)));
                               });
    });
  };
  const bool is_call = action.verb == "call";
  for (const std::string& body : is_call ? bodies(kRoutineBodiesSql) : bodies(kTriggerBodiesSql, action.verb))
    all.merge(writes_and_calls_in(action.database, body));
  if (is_call) return all;
  for (const std::string& body : bodies(kViewDefinitionSql)) all.insert(write_to_base_table(action, body));
  return all;
}

}  // namespace waybill::mysql
