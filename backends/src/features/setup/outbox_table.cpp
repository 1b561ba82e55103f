// Finds the outbox table in an application's database, and its layout: the known design that its columns follow, such
// as Debezium's.
//
// A TableModel maps a table's columns to the fields of an event. Waybill keeps the delivery state of an application's
// table in a separate "delivery table", which `init` creates.

#include "features/setup/outbox_table.hpp"

#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"
#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_store.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::survey {
namespace {

using backends::Statements;

/// biz_message_event is left out, because it is a queue of jobs.
std::vector<std::string> outbox_layouts() {
  std::vector<std::string> layouts = product_names();
  layouts.insert(layouts.end(), {"domain_event_outbox", "outbox"});
  return layouts;
}

TableModel layout_model_for_table(const std::string& layout, const std::string& table) {
  TableModel model = chosen_table(layout, std::nullopt).value_or(TableModel{});
  model.table = table;
  return model;
}

/// MySQL answers `denied` for any name, also one that no table has, to an account with rights on single tables.
bool is_table_visible(Statements& statements, const std::string& name) {
  return backends::tolerating({ErrorCode::denied}, [&] { return backends::has_table(statements, name); });
}

FoundOutbox own_outbox(Statements& statements) {
  const auto is_application_owned = [&] {
    return backends::schema_version(statements) == 0 || notes::kApplicationsOutbox.exists(statements);
  };
  const bool table_exists = is_table_visible(statements, kOwnOutbox);
  return {.table_exists = table_exists,
          .is_application_owned = table_exists && backends::tolerating({ErrorCode::denied}, is_application_owned)};
}

/// Returns the model with a delivery table of its own if the default one serves another table, or if that separate one
/// exists already. Otherwise, or if the user has named one, returns nothing. The name is derived from the table's, so
/// that the next survey finds the state of its deliveries again.
std::optional<TableModel> model_with_separate_delivery(Statements& statements, const TableModel& chosen,
                                                       const std::string& table) {
  if (chosen.delivery_table != TableModel{}.delivery_table) return std::nullopt;
  TableModel second = chosen;
  second.delivery_table += "_" + backends::short_hash_of(table);
  const auto is_taken = [&] { return backends::is_delivery_table_taken(statements, chosen); };
  if (is_table_visible(statements, second.delivery_table) || backends::tolerating({ErrorCode::denied}, is_taken))
    return second;
  return std::nullopt;
}

/// Without a `table`, it tries the name that the layout's table usually has.
std::optional<FoundOutbox> outbox_if_layout_fits(Statements& statements, const std::string& layout,
                                                 const std::string& table) try {
  FoundOutbox found = named_outbox(statements, table.empty() ? layout : "",
                                   table.empty() ? std::nullopt : std::optional(layout_model_for_table(layout, table)));
  found.layout = layout;
  return found;
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) throw;
  return std::nullopt;
} catch (const ConfigError&) {
  return std::nullopt;  // No model can have this table's name.
}

/// Returns whether the table has "outbox" in its name but needs no search for a layout, such as an archive.
bool is_auxiliary_table(const std::string& name) {
  const std::string folded = detail::folded(name);
  return folded.ends_with(kOwnOutbox) || folded.ends_with("_archive") || folded.ends_with("outboxstate");
}

[[noreturn]] void throw_ambiguous_outbox(const std::vector<FoundOutbox>& tables) {
  std::vector<std::string> choices;
  for (const FoundOutbox& one : tables)
    choices.push_back(one.explicit_mapping
                          ? one.name + " (layout " + one.layout + ", by a [table] section in --config)"
                          : one.name + " (table=" + (one.layout.empty() ? one.name : one.layout) + ")");
  throw ConfigError("the database has several outbox tables; choose one in the store's URL: " +
                    backends::list_of(choices));
}

[[noreturn]] void throw_unknown_layout(Statements& statements, const std::string& table) {
  std::vector<std::string> columns;
  for (const auto& column : backends::read_facts(statements, table).columns) columns.push_back(column.name);
  throw ConfigError("table '" + table + "' (" + backends::list_of(columns) +
                    ") has no layout that waybill knows; describe it in the [table] section of a file "
                    "(docs/reference/existing-tables.md) and add --config FILE, or add table=" +
                    kOwnOutbox + " to the store's URL for a new table");
}

}  // namespace

FoundOutbox named_outbox(Statements& statements, const std::string& name, const std::optional<TableModel>& described,
                         std::string_view layout) {
  const std::optional<TableModel> chosen = chosen_table(name, described, layout);
  if (!chosen) return own_outbox(statements);
  const auto [model, facts] = backends::resolve_model_and_table(statements, *chosen);
  const bool is_described = chosen == described;
  const auto status =
      model.columns.find(model.columns.contains("publish_status") ? "publish_status" : "published_time");
  const std::optional<TableModel> second = model_with_separate_delivery(statements, *chosen, facts.name);
  const auto* key = model.columns.contains("aggregate_id") ? facts.column(model.columns.at("aggregate_id")) : nullptr;
  return {.name = facts.name,
          .table_exists = true,
          .layout = is_described || !layout.empty() ? chosen->layout : name,
          .explicit_mapping = is_described ? described : std::nullopt,
          .is_existing_table = true,
          .has_delivery_table = is_table_visible(statements, second.value_or(model).delivery_table),
          .status_column = status == model.columns.end() ? "" : status->second,
          .has_topic =
              model.columns.contains("topic") || model.constants.contains("topic") || model.paths.contains("topic"),
          .row_filter = model.filter,
          .model_with_own_delivery_table = second,
          .has_integer_key = key != nullptr && backends::holds_integers(*key)};
}

// Tries each known layout under its usual table name, and then on every other table that has "outbox" in its name.
// Returns the one table that fits, or else Waybill's own, which need not exist yet.
FoundOutbox search_outbox(ISurveyedDatabase& database) {
  Statements& statements = database.statements();
  const std::vector<std::string> layouts = outbox_layouts();
  std::vector<FoundOutbox> tables;
  const auto is_found = [&](const std::string& name) {
    return std::any_of(tables.begin(), tables.end(), [&](const FoundOutbox& one) { return one.name == name; });
  };
  for (const std::string& layout : layouts)
    if (auto found = outbox_if_layout_fits(statements, layout, {})) tables.push_back(*std::move(found));
  std::vector<std::string> unknown;
  for (const std::string& name : database.outbox_names()) {
    if (is_auxiliary_table(name)) continue;
    for (auto layout = layouts.begin(); layout != layouts.end() && !is_found(name); ++layout)
      if (auto found = outbox_if_layout_fits(statements, *layout, name)) tables.push_back(*std::move(found));
    if (!is_found(name)) unknown.push_back(name);
  }
  // `init` also creates Waybill's own table when it adopts another, so its existence then says nothing.
  const FoundOutbox own = named_outbox(statements, kOwnOutbox, std::nullopt);
  const bool has_adopted = is_table_visible(statements, TableModel{}.delivery_table);
  if (own.table_exists && !has_adopted) tables.push_back(own);
  if (tables.size() > 1) throw_ambiguous_outbox(tables);
  if (tables.empty() && !unknown.empty()) throw_unknown_layout(statements, unknown.front());
  return tables.empty() ? own : tables.front();
}

}  // namespace waybill::survey
