// Compares the order of an existing table's keys with that of its create_time. Only keys that the writers give are
// compared: beside the database's own, a time that runs backwards shows a clock that was set, or an import.

#include "features/adopted/adopted_order.hpp"

#include "core/internal/text.hpp"
#include "sql/schema/drift.hpp"

namespace waybill::backends {
namespace {

/// The job queue keeps no order, and only events of one aggregate have one to lose.
bool is_ordered_by_writers_keys(Statements& statements, const AdoptedTable& table) {
  return table.key_is_id() && !is_message_table(table.model()) && table.reads_field("aggregate_id") &&
         !are_keys_generated(statements, table.facts(), table.key());
}

/// Describes two rows of one aggregate that meet `condition`, of which the one with the lower key was written later,
/// and after `since`.
std::optional<std::string> find_reversal(Statements& statements, const AdoptedTable& table, std::string_view condition,
                                         Timestamp since) {
  if (!table.reads_field("create_time") || !is_ordered_by_writers_keys(statements, table)) return std::nullopt;
  std::map<std::string, std::pair<std::string, Timestamp>> higher;  // For each aggregate, the next higher key's row.
  const auto select = statements.driver().prepare(table.highest_rows_sql(condition));
  for (const Query row(*select); row->next();) {
    if (row->is_null(1) || row->is_null(3)) continue;
    const std::pair one(std::string(row->text(0)), row->time(1));
    const std::string id(row->text(3));
    auto& next = higher.try_emplace(row->optional_text(2).value_or("") + " " + id, one).first->second;
    if (one.second > since && is_written_after(one.second, next.second))
      return "row " + one.first + " of the aggregate " + id + " was written after row " + next.first +
             ", but has the lower key, and keys decide the order";
    next = one;
  }
  return std::nullopt;
}

}  // namespace

bool are_keys_generated(Statements& statements, const TableFacts& facts, const std::vector<std::string>& key) {
  const Dialect& dialect = *statements.driver().dialect;
  const TableFacts::Column& column = *facts.column(key.front());
  const bool is_rowid = !dialect.traits().enforces_types && column.type == "integer" && facts.primary_key == key;
  if (key.size() != 1 || !(column.auto_increment || is_rowid)) return false;
  const std::string name = dialect.quoted(column.name);
  const std::vector<std::int64_t> highest = integers(*statements.driver().prepare(
      "SELECT " + name + " FROM " + dialect.quoted_table(facts.name) + " ORDER BY " + name + " DESC LIMIT 2"));
  if (highest.size() < 2 || (highest[0] < 0 && !dialect.traits().unsigned_ids)) return true;
  const auto first = static_cast<std::uint64_t>(highest[0]);
  return first < kMinWriterAssignedId || first - static_cast<std::uint64_t>(highest[1]) < kMinSnowflakeIdGap;
}

std::optional<Finding> writers_keys_finding(Statements& statements, const AdoptedTable& table) {
  const TableModel& model = table.model();
  // The keys of the built-in layouts are known to rise with the time.
  const bool is_users_mapping = model.layout.empty() && known_table(model.table) == nullptr;
  if (!is_users_mapping || !model.order.empty() || !is_ordered_by_writers_keys(statements, table)) return std::nullopt;
  return Finding{Finding::Level::warning, "order",
                 table.name() + " is delivered in the order of its key, which the database does not generate; random " +
                     "ids, and Snowflake ids of several servers, reverse an aggregate's events",
                 "name the column that gives the order with order = \"…\"; if the key does, write order = \"" +
                     table.key().front() + "\""};
}

std::optional<Finding> reversed_keys_finding(Statements& statements, const AdoptedTable& table) {
  const auto reversal = find_reversal(statements, table, "1 = 1", SystemClock{}.now() - std::chrono::days{1});
  if (!reversal) return std::nullopt;
  return Finding{Finding::Level::warning, "id-order", "in " + table.name() + ", " + *reversal,
                 "let the database generate the key, or name the column that gives the order with order = \"…\""};
}

void require_order_of_waiting_rows(Statements& statements, const AdoptedTable& table) {
  if (!table.model().order.empty()) return;
  if (const auto reversal = find_reversal(statements, table, "{open} AND {filter}", Timestamp::min()))
    refuse_table(table.model(), *reversal + ". In [table], name the column that gives the order with order = \"…\", " +
                                    "such as that of create_time; to go by the key, write order = \"" +
                                    table.key().front() + "\"");
}

}  // namespace waybill::backends
