// Implements InitRun, which carries out one run of `waybill init` in any SQL dialect and reports each change. In a dry
// run it only lists the changes.
//
// A dry run takes the same path as a real one, through a Driver that runs only queries and adds a line to dry_run_plan_
// for each statement that it is asked to execute. "Drift" is what differs between an existing table and its definition
// in the migrations (drift.hpp).
//
// For `init --print-sql`, that Driver collects the statements in an InitScript instead. Such a run does not see what it
// has created, so each step that would read a table of planned_tables_ goes by the table's definition.

#include "sql/schema/init_run.hpp"

#include <algorithm>

#include "common/text_lists.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/wording.hpp"
#include "sql/dialect.hpp"
#include "sql/schema/archive_columns.hpp"
#include "sql/schema/table_maker.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

/// A statement that changes no row and finds none. If it has a script, it adds itself to that when it is run.
class NullStatement final : public Statement {
 public:
  NullStatement() = default;
  NullStatement(std::string sql, InitScript* script) : sql_(std::move(sql)), script_(script) {}

  std::size_t run() override {
    if (script_ != nullptr) script_->add_write(sql_, std::exchange(values_, {}));
    return 0;
  }
  std::int64_t inserted_id() const override { return 0; }
  bool next() override { return false; }
  int columns() const override { return 0; }
  Type type(int /*column*/) const override { return Type::null; }
  std::int64_t integer(int /*column*/) const override { return 0; }
  std::string_view text(int /*column*/) const override { return {}; }
  Timestamp time(int /*column*/) const override { return {}; }

 private:
  void put(std::nullptr_t) override {}
  void put(std::int64_t /*value*/) override {}
  void put(std::string_view text) override { values_.emplace_back(text); }
  void put(Timestamp /*time*/) override {}
  void put_list(std::span<const std::int64_t> /*ids*/) override {}
  void put_list(std::span<const std::string_view> /*items*/) override {}
  void close_rows() noexcept override {}

  std::string sql_;
  InitScript* script_{nullptr};
  std::vector<std::string> values_;  ///< The writes of `init` take only texts.
};

// Prepares a query for real, and turns any other statement into one that does nothing. A table that the dry run only
// pretended to create reads as empty. But a query with LIMIT 0, which tests whether a table exists, still fails.
std::unique_ptr<Statement> prepare_for_dry_run(Statements& real, const std::string& sql, InitScript* script) {
  if (!sql.starts_with("SELECT") && !sql.starts_with("SHOW")) return std::make_unique<NullStatement>(sql, script);
  // PostgreSQL reports a missing table only when the query runs.
  if (sql.find(" waybill_note ") != std::string::npos && !sql.ends_with("LIMIT 0") && !has_table(real, "waybill_note"))
    return std::make_unique<NullStatement>();
  try {
    return real.driver().prepare(sql);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema || sql.ends_with("LIMIT 0")) throw;
    return std::make_unique<NullStatement>();
  }
}

bool is_among(const std::vector<MissingPart>& parts, const std::string& table, const std::string& index) {
  return std::any_of(parts.begin(), parts.end(),
                     [&](const MissingPart& part) { return part.table == table && part.index == index; });
}

std::string definition_text(const ColumnShape& column) {
  return column.type + (column.collation.empty() ? "" : " COLLATE " + column.collation) +
         (column.not_null ? " NOT NULL" : "") +
         (column.default_value.empty() ? "" : " DEFAULT " + column.default_value) +
         (column.on_update.empty() ? "" : " " + column.on_update) + (column.auto_increment ? " auto-increment" : "");
}

std::string problems_of(const ColumnDrift& column) { return list_of(column.problems, "; "); }

}  // namespace

InitRun::InitRun(Statements& statements, LogSink log, FirstRules first_rules, std::vector<std::string>* plan)
    : real_statements_(statements), log_(std::move(log)), first_rules_(std::move(first_rules)), dry_run_plan_(plan) {
  if (dry_run_plan_ != nullptr) begin_dry_run();
}

InitRun::InitRun(Statements& statements, LogSink log, FirstRules first_rules, InitScript& script)
    : real_statements_(statements),
      log_(std::move(log)),
      first_rules_(std::move(first_rules)),
      dry_run_plan_(&unused_plan_),
      script_(&script) {
  begin_dry_run();
}

void InitRun::begin_dry_run() {
  Driver driver = real_statements_.driver();
  driver.prepare = [this](const std::string& sql) { return prepare_for_dry_run(real_statements_, sql, script_); };
  driver.is_script = script_ != nullptr;
  driver.prepare_in_zone = nullptr;  // Preparing in the zone would bypass the dry run.
  driver.execute = [this](const std::string& sql, const std::string& doing) {
    // Every `init` copies the rows that a trigger has missed, so that is only listed after another change.
    if (doing.starts_with("copy the rows") && dry_run_plan_->empty()) return;
    add_to_plan(doing);
    if (script_ != nullptr) script_->add(sql);
  };
  dry_run_statements_.emplace(std::move(driver));
  log_ = [told = std::move(log_)](LogLevel level, std::string_view line) {
    if (level != LogLevel::info && told) told(level, line);
  };
}

void InitRun::add_to_plan(std::string line) {
  if (std::find(dry_run_plan_->begin(), dry_run_plan_->end(), line) == dry_run_plan_->end())
    dry_run_plan_->push_back(std::move(line));
}

std::vector<MissingPart> InitRun::schema_objects_to_create(std::vector<MissingPart> missing) {
  if (dry_run_plan_ == nullptr) return missing;
  for (const MissingPart& part : missing)
    if (part.kind.empty() && part.index.empty()) planned_tables_.insert(part.table);
  if (script_ != nullptr) return missing;
  std::erase_if(missing, [&](const MissingPart& part) {
    return part.kind.empty() && !part.index.empty() && planned_tables_.contains(part.table);
  });
  return missing;
}

std::string InitRun::add_delivery_tables(const std::optional<TableModel>& chosen, const FindMissingObjects& missing_of,
                                         const std::function<void(const std::function<void()>&)>& at_once) {
  const auto to_make = [&](const std::string& script) { return schema_objects_to_create(missing_of(script)); };
  return create_delivery_tables(statements(), chosen, first_rules_, log_, to_make, at_once, [&] {
    // The jobs' delivery table can't be worked out while the jobs table is only planned.
    if (!planned_tables_.contains(kJobsName)) return false;
    add_to_plan("create table " + known_table(kJobsName)->delivery_table);
    return true;
  });
}

// Changes are logged as warnings, so that --quiet does not hide them.
void InitRun::report_change(std::string_view verb, const std::string& what) {
  if (dry_run_plan_ != nullptr)
    add_to_plan(std::string(verb) + " " + what);
  else if (log_)
    log_(LogLevel::warning, std::string(verb) + "d " + what);
}

void InitRun::change(std::string_view verb, const std::string& what, const std::function<void()>& work) {
  if (runs_steps()) work();
  report_change(verb, what);
}

// Repairs the drift of one table as far as that is possible without guessing, and reports each change. The rest is
// logged, except that a missing key which can't be created makes bring_up_to_date() throw at its end. Other missing
// keys are left to that function, which creates them with the other missing parts.
void InitRun::mend(TableDrift drift, const DialectSteps& steps) {
  if (drift.is_application_owned) return;
  const std::string& table = drift.actual.name;
  for (const ColumnDrift& column : drift.columns)
    if (column.needs_manual_repair && log_)
      log_(LogLevel::warning, "column " + column.repaired.name + " of " + table + " must be repaired by hand (" +
                                  problems_of(column) +
                                  "); `waybill init --print-sql --dialect any` shows how it should be");
  for (const KeyDrift& key : drift.keys)
    if (key.needs_manual_repair && key.missing) {
      if (uncreatable_keys_.empty()) uncreatable_key_advice_ = duplicate_values_advice(table, key);
      uncreatable_keys_.push_back({table, key.expected.name, {}});
    } else if (key.needs_manual_repair && log_) {
      log_(LogLevel::warning, duplicate_values_advice(table, key));
    }
  std::erase_if(drift.columns, [](const ColumnDrift& column) { return column.needs_manual_repair; });
  std::erase_if(drift.keys, [](const KeyDrift& key) { return key.needs_manual_repair || key.missing; });
  if (drift.columns.empty() && drift.keys.empty() && drift.reusable_archived_id == 0) return;
  if (runs_steps()) steps.mend(drift);
  for (const ColumnDrift& column : drift.columns) {
    const std::string name = column.repaired.name + " of " + table;
    if (column.null_rows.count != 0)
      report_change("change", name + " from NULL to its default in " + counted(column.null_rows.count, "row") +
                                  ", such as event " + column.null_rows.example);
    if (column.actual)
      report_change("change", "column " + name + " to " + definition_text(column.repaired) +
                                  " (it had: " + problems_of(column) + ")");
    else
      report_change("create", "column " + name);
  }
  for (const KeyDrift& key : drift.keys) report_change("replace", "index " + key.expected.name + " of " + table);
  if (drift.reusable_archived_id != 0)
    report_change("raise", "the next id of " + table + " above " + std::to_string(drift.reusable_archived_id) +
                               ", its archive's highest");
}

// Repairs an outbox that exists before the first `init`, since the migrations need its columns. If a column can't be
// repaired, it throws before it changes that table. A table that counts as the application's is left alone.
void InitRun::convert_existing_outbox(const DialectSteps& steps) {
  for (TableDrift& drift : drift_of(statements(), steps.rules, kOutboxName)) {
    if (drift.is_application_owned) continue;
    for (const ColumnDrift& column : drift.columns)
      if (column.needs_manual_repair)
        throw StorageError(ErrorCode::schema, "the existing table " + drift.actual.name + " can't be converted to " +
                                                  "waybill's (" + column.repaired.name + ": " + problems_of(column) +
                                                  "); nothing was changed. Repair that column, or rename the table " +
                                                  "and describe it in a [table] section");
    if (script_ == nullptr) mend(std::move(drift), steps);  // A script has the repair once, with all others.
  }
}

void InitRun::extend_archive(const std::string& table, const DriftCheckRules& rules) {
  const std::string archive = table + "_archive";
  // An archive that is created LIKE its table gets all columns by that.
  if (planned_tables_.contains(archive) && rules.migrations_sql.find("LIKE " + table) != std::string::npos) return;
  const auto lacking = if_visible([&] {
    return planned_tables_.contains(archive) ? added_columns(statements(), table)
                                             : columns_that_archive_lacks(statements(), table);
  });
  if (lacking.empty() || is_application_owned(statements(), rules, archive)) return;
  for (const TableFacts::Column& column : lacking) {
    const std::string what = "column " + column.name + " of " + archive;
    change("create", what, [&] {
      statements().driver().execute("ALTER TABLE " + archive + " ADD " +
                                        real_statements_.driver().dialect->quoted(column.name) + " " +
                                        column.definition + column.collation,
                                    "create " + what);
    });
  }
}

std::vector<std::string> InitRun::new_event_tables(std::size_t found, const DriftCheckRules& rules) {
  std::vector<std::string> tables;
  if (found != 0 && found >= real_statements_.driver().least_whole_version) return tables;
  const auto has_rows = [&](const std::string& table) {
    return has_table(statements(), table) &&
           first_integer(*statements().driver().prepare("SELECT 1 FROM " + table + " LIMIT 1")).has_value();
  };
  for (const std::string table : {kOutboxName, kJobsName}) {
    const bool is_new = !has_table(statements(), table) ||
                        (found != 0 && !is_application_owned(statements(), rules, table) && !has_rows(table));
    // The rule purge-after also empties an archive that was there before.
    if (is_new && !has_rows(table + "_archive")) tables.push_back(table);
  }
  return tables;
}

void InitRun::change_default_attempts(const std::string& table,
                                      const std::function<void(const std::string&)>& set_default) {
  const std::string what = "the default of max_retry_count in " + table + " to " + std::to_string(kDefaultAttempts);
  try {
    change("change", what, [&] { set_default(table); });
  } catch (const StorageError& error) {
    if (log_ && (error.code() == ErrorCode::denied || error.code() == ErrorCode::busy))
      log_(LogLevel::info, "a later `waybill init` changes " + what + ", since " +
                               (error.code() == ErrorCode::busy ? "a transaction is using the table"
                                                                : "this account may not alter the table") +
                               "; until then, 5 counts as not set");
    throw;
  }
}

void InitRun::update_default_attempts(const DriftCheckRules& rules,
                                      const std::function<void(const std::string&)>& set_default) {
  for (const std::string table : {kOutboxName, kJobsName})
    tolerating({ErrorCode::denied, ErrorCode::busy}, [&] {
      const auto note =
          notes::kFormerAttempts.with_name(note_name_for(statements().driver(), table, notes::kFormerAttempts));
      if (has_table(statements(), "waybill_note") && note.exists(statements())) return;
      if (planned_tables_.contains(table)) return note.add(statements(), former_attempts_note({}));
      const TableShape shape = rules.read(statements(), table);
      const ColumnShape* limit = shape.column("max_retry_count");
      if (limit == nullptr || is_application_owned(statements(), rules, shape)) return;
      // Any other default is the user's choice.
      if (are_equivalent_expressions(limit->default_value, former_default_attempts_of(table)))
        change_default_attempts(table, set_default);
      if (script_ != nullptr)
        script_->add_write(former_attempts_note_sql(note.name, table));
      else
        note.add(statements(), former_attempts_note(highest_event_id(statements(), table)));
    });
}

// `found` is the database's schema version, or 0 if it has none. What is missing is listed before and after the
// migrations: the difference is logged as their work, and the rest is created here.
void InitRun::bring_up_to_date(std::size_t found, const DialectSteps& steps) {
  const std::size_t newest = real_statements_.driver().migrations;
  const std::vector<std::string> new_tables = new_event_tables(found, steps.rules);
  if (found == 0) convert_existing_outbox(steps);
  const std::vector<MissingPart> before = found == newest ? std::vector<MissingPart>{} : steps.missing();
  if (dry_run_plan_ == nullptr)
    steps.migrate(found);
  else if (found != newest)
    add_to_plan(found == 0 ? "create table waybill_schema"
                           : "migrate from schema version " + std::to_string(found) + " to " + std::to_string(newest));
  for (const std::string& table : new_tables) {
    if (first_rules_.of(table).empty()) continue;
    statements().add_note(note_name_for(statements().driver(), table, notes::kRules), first_rules_.of(table));
    if (dry_run_plan_ != nullptr && table == kOutboxName)
      add_to_plan("store the rules of the preset " + first_rules_.preset);
  }
  std::vector<TableDrift> drifts;
  for (const char* table : {kOutboxName, kJobsName})
    for (TableDrift& drift : drift_of(statements(), steps.rules, table))
      mend(drifts.emplace_back(std::move(drift)), steps);
  // The tables of a fresh store are not worth logging.
  const auto is_told = [&](const MissingPart& part) {
    return log_ && (found != 0 || !is_among(before, part.table, {}));
  };
  const std::vector<MissingPart> missing = steps.missing();
  for (const MissingPart& part : before)
    if (is_told(part) && !is_among(missing, part.table, part.index)) log_(LogLevel::info, "created " + part.name());
  for (const MissingPart& part : schema_objects_to_create(missing))
    if (!is_among(uncreatable_keys_, part.table, part.index))
      make_parts(statements(), {part}, is_told(part) ? log_ : LogSink{});
  for (const TableDrift& events : drifts)
    if (planned_tables_.contains(events.actual.name + "_archive"))
      if (auto drift = drift_of_new_archive(statements(), steps.rules, events)) mend(std::move(*drift), steps);
  if (planned_tables_.contains(kJobsName)) notes::kMaker.add(statements(), "waybill");
  note_makers(statements(), steps.rules);
  for (const std::string table : {kOutboxName, kJobsName}) extend_archive(table, steps.rules);
  if (!uncreatable_keys_.empty()) throw StorageError(ErrorCode::schema, uncreatable_key_advice_);
}

}  // namespace waybill::backends
