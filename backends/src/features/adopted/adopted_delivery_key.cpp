// Detects and repairs a mismatch between the key of an application's existing table and the columns in which Waybill's
// delivery table stores that key. They differ after the application has changed the key's type.

#include "features/adopted/adopted_delivery_key.hpp"

#include "features/adopted/adopted_columns.hpp"

namespace waybill::backends {
namespace {

/// A column of the key, and the one that keeps it in the delivery table.
struct KeyColumnPair {
  TableFacts::Column source_column;
  TableFacts::Column delivery_column;
};

/// Returns the key's columns whose type or collation differs in the delivery table. That table keeps the key in the
/// columns source_key, source_key_2 and so on, or in none of them if the key is the event id. Throws if their number
/// does not fit the key, which no ALTER can repair.
std::vector<KeyColumnPair> mismatched_key_columns(Statements& statements, const AdoptedTable& table) {
  const TableModel& model = table.model();
  if (is_message_table(model)) return {};
  std::vector<TableFacts::Column> kept = read_facts(statements, model.delivery_table).columns;
  if (kept.empty()) return {};  // A missing table has a finding of its own.
  std::erase_if(kept, [](const TableFacts::Column& one) { return !one.name.starts_with("source_key"); });
  if (kept.size() != (table.key_is_id() ? 0 : table.key().size()))
    refuse_table(model, "its key or order is of another kind than when " + model.delivery_table +
                            " was created. To start anew from the rows' status, remove the table's subscriptions, "
                            "DROP TABLE " +
                            model.delivery_table + ", and run `waybill init`");
  std::vector<KeyColumnPair> parts;
  if (!statements.driver().dialect->traits().enforces_types) return parts;
  for (std::size_t at = 0; at < kept.size(); ++at) {
    const TableFacts::Column& source_column = *table.facts().column(table.key()[at]);
    if (source_column.definition != kept[at].definition || source_column.collation != kept[at].collation)
      parts.push_back({source_column, kept[at]});
  }
  return parts;
}

}  // namespace

std::vector<Finding> delivery_key_findings(Statements& statements, const AdoptedTable& table) {
  std::vector<Finding> findings;
  for (const auto& [source_column, delivery_column] : mismatched_key_columns(statements, table))
    findings.push_back({Finding::Level::warning, "key",
                        "column " + source_column.name + " of " + table.name() + " is " + source_column.definition +
                            source_column.collation + ", but " + table.model().delivery_table + " keeps it as " +
                            delivery_column.definition + delivery_column.collation +
                            ": delivery stops at a key that does not fit",
                        "run `waybill init`, which alters " + table.model().delivery_table});
  return findings;
}

void alter_delivery_key_types(Statements& statements, const AdoptedTable& table, const LogSink& log) {
  const std::string& delivery = table.model().delivery_table;
  for (const auto& [source_column, delivery_column] : mismatched_key_columns(statements, table)) {
    const PlaceholderValues names{{"delivery", delivery},
                                  {"column", delivery_column.name},
                                  {"type", source_column.definition},
                                  {"collation", source_column.collation}};
    statements.driver().execute(expand_placeholders(statements.text("change_delivery_key"), names),
                                "change the type of a column of " + delivery);
    if (log)
      log(LogLevel::info,
          "changed the column " + delivery_column.name + " of " + delivery + " to " + source_column.definition);
  }
}

}  // namespace waybill::backends
