// Works out which tables Waybill needs in order to deliver from an existing table (its delivery table, and perhaps a
// table of copies), and creates them for `init`. A TableModel is the user's mapping of that table.
//
// The delivery table holds the leases and retries of the table's rows. Copies are needed if the table has no status
// column (adopted_copies.hpp). A "layout" is a built-in mapping for the outbox of another product, which may have
// several. Notes record which table each delivery table serves, so that no two tables share one.

#include "core/internal/notes.hpp"
#include "features/adopted/adopted_delivery_key.hpp"
#include "features/adopted/adopted_filters.hpp"
#include "features/adopted/adopted_key_reuse.hpp"
#include "features/adopted/adopted_order.hpp"
#include "features/adopted/adopted_store.hpp"
#include "features/backup/backups.hpp"
#include "sql/schema/init_script.hpp"
#include "sql/schema/schema.hpp"
#include "sql/times/zone_question.hpp"

namespace waybill::backends {
namespace {

/// The script that creates the functions which a dialect's SQL calls, if the database has to keep any.
constexpr std::string_view kFunctionsScriptName = "adopted_functions";

/// A model with its layout resolved and its names spelt as in the table.
struct ResolvedTableModel {
  TableModel model;
  TableFacts facts;
  std::string new_name{};  ///< The table's name, if `init` is to record that it was renamed.
};

std::optional<std::string> recorded_source_table(Statements& statements, const TableModel& model) {
  return source_table_entry(statements.driver(), model.delivery_table).find(statements);
}

/// Throws because the delivery table belongs to another table.
[[noreturn]] void throw_delivery_table_taken(const TableModel& model, const std::string& owner,
                                             bool may_be_renamed = false) {
  refuse_table(model,
               model.delivery_table + " belongs to table '" + owner +
                   "'; give this one a delivery_table of another name in the [table] section of a file" +
                   (may_be_renamed ? ", or run `waybill init` if it is that table under a new name" : ""),
               may_be_renamed ? SchemaFault::outdated : SchemaFault::other);
}

/// Returns the note with the present name of a table that was renamed.
auto renamed_table_entry(const Driver& driver, const TableModel& model) {
  return source_table_entry(driver, model.delivery_table + " now");
}

/// No catalogue records a rename, so a table is taken for renamed if the one that the delivery table serves is gone.
/// Copies would hide the rows of an unrelated table that have the same keys, so there the trigger must have moved
/// along.
bool seems_renamed(Statements& statements, const ResolvedTableModel& found, const std::string& owner) {
  return tolerating({ErrorCode::denied}, [&] { return read_facts(statements, owner).columns.empty(); }) &&
         (!RowCopies::are_needed_for(found.model) || RowCopies(statements, found.model, found.facts).has_any_trigger());
}

/// Sets the model's table name to the one that the table had at the first `init`, under which its state stays. Throws
/// if the delivery table serves a table of another name, unless this is an `init` and the table seems to be that one,
/// renamed. Then `found.new_name` is set.
void follow_rename(Statements& statements, ResolvedTableModel& found, bool is_init) {
  TableModel& model = found.model;
  if (is_message_table(model) || (is_init && !has_table(statements, "waybill_note"))) return;
  const std::optional<std::string> first = recorded_source_table(statements, model);
  if (!first) return;
  const std::string owner = renamed_table_entry(statements.driver(), model).find(statements).value_or(*first);
  if (owner != model.table) {
    const bool is_renamed = seems_renamed(statements, found, owner);
    if (!is_init || !is_renamed) throw_delivery_table_taken(model, owner, is_renamed);
    found.new_name = model.table;
  }
  model.table = *first;
}

/// Maps the create_time of a domain_event_outbox that has one. It also gives the order unless the key is a number,
/// which then is the events' id.
void map_create_time(const Dialect& dialect, const TableFacts& facts, TableModel& model) {
  const TableFacts::Column* time = facts.column("create_time");
  if (time == nullptr || model.columns.contains("create_time") || model.paths.contains("create_time")) return;
  const std::string type = time->type.substr(0, time->type.find_first_of("( "));
  constexpr std::array<std::string_view, 6> kReadable{"datetime", "timestamp", "timestamptz",
                                                      "bigint",   "int",       "integer"};
  if (dialect.traits().enforces_types && !backends::is_among(kReadable, type)) return;
  model.columns.emplace("create_time", time->name);
  if (model.order.empty() && !holds_integers(*facts.column(key_of(facts, model).back()))) model.order = time->name;
}

/// Picks the first of the product's layouts that fits. If none does, errors refer to the last, which needs the least.
/// With `as_copied`, a layout must fit the existing copies too, so that only `init` changes to one with more columns.
ResolvedTableModel resolve_table_model(Statements& statements, const TableModel& given, bool as_copied = false) {
  statements.driver().dialect->check_delivery_table(given);
  std::vector<TableModel> models;
  for (TableModel& layout : product_layouts(given.layout)) {
    if (statements.driver().writers_zone)
      layout.time_zone.clear();  // The user knows better than the product's default.
    models.push_back(with_layout(given, std::move(layout)));
  }
  if (models.empty()) models.push_back(given);
  const auto fits = [](const TableFacts& facts, const TableModel& model) {
    return std::all_of(model.columns.begin(), model.columns.end(),
                       [&](const auto& one) { return facts.column(one.second) != nullptr; });
  };
  const auto fits_copies = [&](TableModel model) {
    if (!as_copied || !RowCopies::are_needed_for(model)) return true;
    model.table = models.back().table;
    const TableFacts copies = read_facts(
        statements, RowCopies::copies_table_name(state_location_of_filter(statements, model).delivery_table));
    return copies.columns.empty() || fits(copies, model);
  };
  for (auto model = models.begin();; ++model) {
    TableFacts facts = read_facts(statements, model->table);
    if (std::next(model) != models.end() && !(fits(facts, *model) && fits_copies(*model))) continue;
    if (!given.layout.empty()) require_valid(*model);
    if (!given.layout.empty() && given.table.empty() && facts.columns.empty())
      refuse_table(*model, "there is no such table; if yours has another name, write [table] with layout = \"" +
                               given.layout + "\" and its name in a file, and pass it with --config FILE, or write " +
                               "layout=" + given.layout + "&table=NAME in the URL");
    // State is kept under the table's name, which must not depend on which of the layouts fits today.
    model->table = models.back().table;
    TableModel spelt = with_actual_column_names(facts, *model);
    if (given.layout == detail::kDomainEventLayout || given == *known_table(detail::kDomainEventLayout))
      map_create_time(*statements.driver().dialect, facts, spelt);
    return {std::move(spelt), std::move(facts)};
  }
}

AdoptedTable make_adopted_table(Statements& statements, const TableModel& model, TableFacts facts,
                                std::vector<std::string> original_key = {}) {
  const Dialect& dialect = *statements.driver().dialect;
  std::shared_ptr<const TimeColumnSql> times = dialect.make_time_column_sql(statements, model, facts);
  return {model, std::move(facts), std::move(times), dialect, std::move(original_key)};
}

[[noreturn]] void throw_missing_side_table(const TableModel& model, const std::string& side_table) {
  throw StorageError(ErrorCode::schema,
                     "table '" + model.table + "' has no " + side_table + " beside it; create it with `waybill init`",
                     SchemaFault::missing_table);
}

void require_own_delivery_table(const TableModel& model, const std::optional<std::string>& served) {
  if (!served) throw_missing_side_table(model, model.delivery_table);
  if (*served != model.table) throw_delivery_table_taken(model, *served);
}

/// The tables and notes that `init` creates for a model. Exactly one of `table` and `copies` is set.
struct DeliveryTablesPlan {
  DeliveryTablesPlan(Statements& statements, const TableModel& given) {
    ResolvedTableModel found = resolve_table_model(statements, given);
    follow_rename(statements, found, true);
    if (!found.new_name.empty()) rename = {renamed_table_entry(statements.driver(), found.model).name, found.new_name};
    filter_location = assign_state_to_filter(statements, found.model, found.facts);
    model = std::move(found.model);
    model.delivery_table = filter_location.delivery_table;
    const std::string_view create = statements.text("create_delivery_table");
    if (RowCopies::are_needed_for(model)) {
      times_of_original = statements.driver().dialect->make_time_column_sql(statements, model, found.facts);
      copies = std::make_unique<RowCopies>(statements, model, found.facts);
      script = AdoptedTable::render_delivery(create, model);
    } else {
      script = table.emplace(make_adopted_table(statements, model, std::move(found.facts))).render_delivery(create);
    }
  }

  [[nodiscard]] const TimeColumnSql& times() const { return table ? table->times() : *times_of_original; }

  [[nodiscard]] std::string rules_note_name(const Driver& driver) const {
    return driver.kept_name(std::string(notes::kRules) + " of " + filter_location.note_scope);
  }

  /// Returns a FROM clause for the rows that may be dead already, or nothing if the table has no such status.
  [[nodiscard]] std::string failed_rows() const {
    if (!table || (model.status.failed.empty() && model.status.retrying.empty())) return {};
    return table->render("{source} AS t WHERE {open} AND NOT ({pending})");
  }

  /// Returns whether the table gets the first rules. They would let its old dead events block, whether its own rows
  /// record those or a delivery table that shares its rules. Call it before the delivery table is created.
  [[nodiscard]] bool is_without_history(Statements& statements) const {
    if (has_table(statements, model.delivery_table)) return false;
    if (filter_location.note_scope == model.table && has_table(statements, "waybill_note") &&
        first_integer(statements.named("adopted_is_served").add(model.table)))
      return false;
    const std::string failed = failed_rows();
    return failed.empty() || !first_integer(*statements.driver().prepare("SELECT 1 FROM " + failed + " LIMIT 1"));
  }

  TableModel model;
  FilterStateLocation filter_location;
  std::optional<std::pair<std::string, std::string>> rename;  ///< The note to be set, and its value.
  std::optional<AdoptedTable> table;
  std::unique_ptr<RowCopies> copies;
  std::shared_ptr<const TimeColumnSql> times_of_original;  ///< It is set with `copies`.
  std::string script;                                      ///< Creates the delivery table.
};

}  // namespace

InitializedTable read_initialized_table(Statements& statements, const TableModel& given) {
  ResolvedTableModel found = resolve_table_model(statements, given, true);
  follow_rename(statements, found, false);
  TableModel& model = found.model;
  TableFacts& facts = found.facts;
  FilterStateLocation filter = state_location_of_filter(statements, model);
  model.delivery_table = filter.delivery_table;
  if (!RowCopies::are_needed_for(model)) {
    AdoptedTable table = make_adopted_table(statements, model, std::move(facts));
    require_own_delivery_table(model, recorded_source_table(statements, model));
    for (Finding& finding : delivery_key_findings(statements, table)) filter.findings.push_back(std::move(finding));
    return {std::move(table), std::move(filter.note_scope), std::move(filter.findings), nullptr};
  }
  auto copies = std::make_unique<RowCopies>(statements, model, facts);
  require_own_delivery_table(model, recorded_source_table(statements, model));
  copies->require_current_trigger();
  facts = copies->copies_facts();
  if (facts.columns.empty()) throw_missing_side_table(model, copies->table());
  AdoptedTable table = make_adopted_table(statements, copies->model(), std::move(facts), copies->key());
  return {std::move(table), std::move(filter.note_scope), std::move(filter.findings), std::move(copies)};
}

std::pair<TableModel, TableFacts> resolve_model_and_table(Statements& statements, const TableModel& model) {
  ResolvedTableModel found = resolve_table_model(statements, model);
  return {std::move(found.model), std::move(found.facts)};
}

void require_zone_of_table(Statements& statements, const TableModel& model, const std::string& scope) {
  const ResolvedTableModel found = resolve_table_model(statements, model);
  const Dialect& dialect = *statements.driver().dialect;
  dialect.make_time_column_sql(statements, found.model, found.facts)->require_zone(statements, scope);
}

bool is_delivery_table_taken(Statements& statements, const TableModel& model) {
  const ResolvedTableModel found = resolve_table_model(statements, model);
  if (!has_table(statements, "waybill_note")) return false;
  const std::optional<std::string> first = recorded_source_table(statements, found.model);
  if (!first) return false;
  const std::string owner = renamed_table_entry(statements.driver(), found.model).find(statements).value_or(*first);
  return owner != found.model.table && !seems_renamed(statements, found, owner);
}

std::vector<std::string> tables_of_mapping(Statements& statements, const TableModel& given) {
  ResolvedTableModel found = resolve_table_model(statements, given);
  follow_rename(statements, found, false);
  const std::string delivery = state_location_of_filter(statements, found.model).delivery_table;
  // The rows of all filters are in one table, and their subscriptions in others, so their states belong together.
  std::vector<std::string> tables{delivery};
  for (const std::string& other : delivery_tables_of_filters(statements, found.model))
    if (!is_among(tables, other) && has_table(statements, other)) tables.insert(tables.begin(), other);
  const std::vector<std::string> deliveries = tables;
  tables.push_back(found.facts.name);
  for (const std::string& one : deliveries)
    if (const std::string copies = RowCopies::copies_table_name(one);
        RowCopies::are_needed_for(found.model) && (one == delivery || has_table(statements, copies)))
      tables.push_back(copies);
  return tables;
}

// Creates the delivery table of the job queue, and then that of the `chosen` table. `missing_of` returns what the
// database lacks of a script, and `at_once` runs the work for one table, in one transaction if the dialect wants that.
// If `excuses_jobs` returns true, a failure for the job queue is not logged.
std::string create_delivery_tables(Statements& statements, const std::optional<TableModel>& chosen,
                                   const FirstRules& first_rules, const LogSink& log,
                                   const FindMissingObjects& missing_of,
                                   const std::function<void(const std::function<void()>&)>& at_once,
                                   const std::function<bool()>& excuses_jobs) {
  std::string rules_note;
  bool has_functions = false;  // A script does not see those that it has created.
  const auto create_functions = [&] {
    const std::string_view functions = statements.driver().text(kFunctionsScriptName);
    if (functions.empty() || std::exchange(has_functions, true)) return;
    if (first_integer(statements.named("adopted_has_functions")) != 1)
      statements.driver().execute(std::string(functions), "create the functions that read existing tables");
  };
  const auto create = [&](const TableModel& given) {
    at_once([&] {
      const DeliveryTablesPlan plan(statements, given);
      const auto served = recorded_source_table(statements, plan.model);
      if (served) require_own_delivery_table(plan.model, served);
      if (!served) plan.times().require_zone(statements, plan.filter_location.note_scope);
      create_functions();
      if (!served && plan.table) require_order_of_waiting_rows(statements, *plan.table);
      rules_note = plan.rules_note_name(statements.driver());
      const bool gets_rules = !served && !is_message_table(plan.model) && !first_rules.of_users_table.empty() &&
                              plan.is_without_history(statements);
      make_parts(statements, missing_of(plan.script), served ? log : LogSink{});
      if (plan.copies) plan.copies->create_or_update(!served, log);
      if (plan.table) alter_delivery_key_types(statements, *plan.table, log);
      if (plan.table) KeyReuseDetector::write_initial_state(statements, *plan.table);
      if (plan.rename) statements.set_note(plan.rename->first, plan.rename->second);
      if (!plan.filter_location.note_to_write.empty())
        statements.set_note(plan.filter_location.note_name, plan.filter_location.note_to_write);
      if (gets_rules) statements.add_note(plan.rules_note_name(statements.driver()), first_rules.of_users_table);
      source_table_entry(statements.driver(), plan.model.delivery_table).write(statements, plan.model.table);
      if (log && !plan.filter_location.decision_message.empty())
        log(LogLevel::warning, "the filter " + plan.model.filter + " " + plan.filter_location.decision_message);
      if (const std::string zone = plan.times().time_zone_assumption(); log && !zone.empty()) log(LogLevel::info, zone);
    });
  };
  try {
    create(*known_table("biz_message_event"));
  } catch (const StorageError& error) {
    // A user's own table of that name must not prevent the outbox from being created.
    if (error.code() != ErrorCode::schema) throw;
    const bool is_excused = excuses_jobs && excuses_jobs();
    if (is_excused && statements.driver().is_script) {
      const TableModel& jobs = *known_table(kJobsName);
      create_functions();
      make_parts(statements, missing_of(AdoptedTable::render_delivery(statements.text("create_delivery_table"), jobs)),
                 {});
      source_table_entry(statements.driver(), jobs.delivery_table).write(statements, jobs.table);
      rules_note = note_name_for(statements.driver(), kJobsName, notes::kRules);
      if (chosen == jobs) return rules_note;
    }
    if (log && !is_excused) log(LogLevel::warning, std::string("`waybill work` is not possible here: ") + error.what());
  }
  if (!chosen) return std::string(notes::kRules);
  create(*chosen);
  return rules_note;
}

// Returns the same as a script for a new store, which needs no server unless a table is chosen. `if_there` ends each
// INSERT of a note, and says what happens if the note exists.
std::string delivery_tables_sql(const Driver& driver, std::string_view if_there,
                                const std::optional<TableModel>& chosen, const FirstRules& first_rules,
                                const std::function<Statements&()>& connect,
                                const std::function<std::string(const std::string&)>& render) {
  const auto note = [&](const std::string& name, const std::string& value) {
    return "INSERT INTO waybill_note (name, value)\nVALUES ('" + name + "', " + value + ")" + std::string(if_there) +
           ";\n\n";
  };
  const auto served = [&](const TableModel& model) {
    return note(source_table_entry(driver, model.delivery_table).name, "'" + model.table + "'");
  };
  const TableModel& message = *known_table("biz_message_event");
  // The notes come first, since each tells a new table by the absence of a note that the rest of the script writes.
  // Their JSON has braces, so they are not rendered.
  std::string first_notes;
  const std::string any_init = source_table_entry(driver, message.delivery_table).name;
  for (const std::string table : {kOutboxName, kJobsName})
    first_notes += first_note_sql(*driver.dialect, note_name_for(driver, table, notes::kRules), first_rules.of(table),
                                  any_init, {table + "_archive", table}) +
                   first_note_sql(*driver.dialect, note_name_for(driver, table, notes::kFormerAttempts),
                                  former_attempts_note({}), any_init, {table});
  first_notes += first_note_sql(*driver.dialect, std::string(notes::kMaker), "waybill", any_init, {kJobsName});
  std::string text(driver.text(kFunctionsScriptName));
  text += (text.empty() ? "" : "\n\n") + AdoptedTable::render_delivery(driver.text("create_delivery_table"), message) +
          "\n\n" + served(message);
  if (!chosen || chosen->table == message.table) return first_notes + render(text);
  Statements& statements = connect();
  const DeliveryTablesPlan plan(statements, *chosen);
  // The first relay asks for the zone. But it knows a script's work by the first rules, which such a table won't get.
  if (!has_table(statements, plan.model.delivery_table) && !plan.is_without_history(statements))
    plan.times().require_zone(statements, plan.filter_location.note_scope);
  first_notes += first_note_sql(*driver.dialect, plan.rules_note_name(driver), first_rules.of_users_table,
                                source_table_entry(driver, plan.model.delivery_table).name, {plan.failed_rows()});
  if (!first_rules.of_users_table_with_failures.empty() && !plan.failed_rows().empty())
    first_notes +=
        first_note_sql(*driver.dialect, plan.rules_note_name(driver), first_rules.of_users_table_with_failures,
                       source_table_entry(driver, plan.model.delivery_table).name, {});
  if (plan.table && !has_table(statements, plan.model.delivery_table))
    require_order_of_waiting_rows(statements, *plan.table);
  if (plan.table && plan.table->is_numbered_by_key()) {
    const auto [name, state] = KeyReuseDetector::initial_state(*plan.table);
    first_notes += first_note_sql(*driver.dialect, name, state, name, {});
  }
  text += plan.script + "\n\n";
  if (plan.copies)
    for (const std::string& statement : plan.copies->creation_script()) text += statement + ";\n\n";
  // In hexadecimal, no tool that runs the script finds a quote or a delimiter in the filter.
  if (!plan.filter_location.note_to_write.empty())
    text += note(plan.filter_location.note_name,
                 driver.dialect->text_from_hex(hex_digits_of(plan.filter_location.note_to_write)));
  text += served(plan.model);
  if (plan.copies)
    text += note(plan.copies->field_map_entry_name(),
                 driver.dialect->text_from_hex(hex_digits_of(plan.copies->field_map_entry_text())));
  return first_notes + render(text);
}

}  // namespace waybill::backends
