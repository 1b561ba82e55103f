// Implements `waybill init` for SQLite: it runs the migrations, creates missing tables and indexes, and repairs
// altered tables. It can also return that work as an SQL script or as a plan. To find what is missing, it runs the
// schema on an empty database in memory and compares the two.

#include "sqlite/schema/sqlite_schema.hpp"

#include <SQLiteCpp/Database.h>
#include <strings.h>

#include <filesystem>
#include <map>

#include "sql/schema/init_run.hpp"
#include "sql/schema/table_maker.hpp"
#include "sqlite/schema/sqlite_own_tables.hpp"
#include "sqlite/schema/sqlite_shape.hpp"
#include "sqlite/sqlite_rules.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using backends::MissingPart;

/// Returns the table of each table and index, by name. An index's name alone proves nothing, because a table that is
/// renamed takes its indexes along. The columns of `schema_parts` are: is an index, table, name, CREATE statement.
std::map<std::string, std::string> table_by_object_name(Statements& statements) {
  std::map<std::string, std::string> tables;
  for (const Query parts(statements.get(texts::schema_parts)); parts->next();)
    tables.emplace(parts->text(2), parts->text(1));
  return tables;
}

/// Runs the script on an empty database in memory, and returns those of the resulting objects that the file lacks.
std::vector<MissingPart> missing_parts_of_script(Statements& statements, const std::string& script) {
  const SQLite::Database memory(":memory:", SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE);
  Statements fresh(driver_of(memory.getHandle()));
  fresh.driver().execute(script, "read the schema");
  const std::map<std::string, std::string> there = table_by_object_name(statements);
  std::vector<MissingPart> missing;
  for (const Query parts(fresh.get(texts::schema_parts)); parts->next();) {
    const std::string table(parts->text(1));
    const std::string name(parts->text(2));
    if (const auto part = there.find(name);
        part == there.end() || ::strcasecmp(part->second.c_str(), table.c_str()) != 0)
      missing.push_back({table, name == table ? "" : name, std::string(parts->text(3))});
  }
  return own_parts(statements, drift_check_rules(), std::move(missing));
}

/// Like missing_parts_of_script(), but throws if another table's index has the name of a missing one. Waybill's queries
/// name their indexes, so no other name can be used instead.
std::vector<MissingPart> missing_parts_or_name_clash(Statements& statements, const std::string& script) {
  std::vector<MissingPart> missing = missing_parts_of_script(statements, script);
  const std::map<std::string, std::string> there = table_by_object_name(statements);
  for (const MissingPart& part : missing)
    if (const auto other = there.find(part.index); other != there.end())
      throw StorageError(ErrorCode::schema, part.name() + " can't be created, because table " + other->second +
                                                " has an index of that name; drop that index, and run "
                                                "`waybill init` again");
  return missing;
}

/// Runs and records the migrations after the first `found`. One that indexes biz_message_event is only recorded if the
/// application has made that table.
void run_migrations(Statements& statements, std::size_t found) {
  // A database that was restored from a dump of the schema alone has the tables, but no record of the migrations. They
  // are then only recorded, and whatever the dump lacks is created later as a missing part.
  const bool are_made = found == 0 && has_table(statements, backends::kOutboxName);
  const bool has_their_jobs = is_application_owned(statements, drift_check_rules(), backends::kJobsName);
  const TableNames theirs = found == 0 && !are_made ? find_application_made_tables(statements) : TableNames{};
  statements.driver().execute(std::string(texts::create_version_table), "migrate");
  for (std::size_t done = found; done < texts::kSchema.size(); ++done) {
    const auto& step = texts::kSchema[done];
    const bool alters_theirs = has_their_jobs && step.text.find(" ON biz_message_event (") != std::string_view::npos;
    if (!are_made && !alters_theirs)
      statements.driver().execute(with_inbox_default(step.text), "migrate " + std::string(step.name));
    statements.get(texts::record_migration).add(done + 1, step.name).add_now().run();
  }
  record_application_made_tables(statements, theirs);
}

void migrate(backends::InitRun& run, const SqliteOptions& options) {
  Statements& statements = run.statements();
  const std::size_t found = known_version(statements, "the store");
  // A table that the application made may store times in another format than Waybill's, so it is not taken over.
  if (found == 0 && has_table(statements, backends::kOutboxName) && !has_table(statements, "waybill_schema"))
    throw StorageError(ErrorCode::schema,
                       "the table biz_outbox_event that is there was not made by waybill, or waybill_schema is lost; "
                       "nothing was changed. If the table is your own, rename it and describe it in a [table] section. "
                       "If waybill made it: CREATE TABLE waybill_schema (version INTEGER PRIMARY KEY, "
                       "name TEXT NOT NULL, applied INTEGER NOT NULL); then run `waybill init`");
  const std::string script = current_schema() + std::string(texts::create_subscription_tables) +
                             std::string(options.full_indexes ? texts::full_indexes : "");
  if (lacks_inbox_default(statements))
    run.change("change", "column consume_time of biz_event_inbox to have the current time as its default",
               [&] { add_inbox_default(statements); });
  run.bring_up_to_date(found,
                       {.rules = drift_check_rules(),
                        .missing = [&] { return missing_parts_or_name_clash(statements, script); },
                        .migrate = [&](std::size_t from) { run_migrations(statements, from); },
                        .mend = [&](const backends::TableDrift& drift) { repair_table_drift(statements, drift); }});
  run.update_default_attempts(drift_check_rules(),
                              [&](const std::string& table) { set_default_attempts(statements, table); });
}

/// `at_once` runs the work that it is given in one transaction, or directly in a dry run. Returns the name of the
/// note with the rules of the options' table.
std::string run_init(backends::InitRun& run, const SqliteOptions& options,
                     const std::function<void(const std::function<void()>&)>& at_once) {
  at_once([&] { migrate(run, options); });
  const auto missing = [&](const std::string& script) { return missing_parts_or_name_clash(run.statements(), script); };
  return run.add_delivery_tables(options.table, missing, at_once);
}

std::string record_migration_sql(std::size_t version) {
  return "INSERT INTO waybill_schema (version, name, applied)\nVALUES (" + std::to_string(version) + ", '" +
         std::string(texts::kSchema[version - 1].name) + "', unixepoch() * 1000000);\n\n";
}

/// Returns what `init` would run on a file that has a table of events.
std::string recorded_script(Connection& connection, const SqliteOptions& options) {
  register_sql_functions(connection.handle());
  backends::InitScript script(connection.statements());
  const backends::OptionRules asked = option_rules(options);
  const Timestamp now = SystemClock{}.now();
  backends::InitRun run(connection.statements(), options.log, asked.first_rules(options.path, now), script);
  const std::size_t found = known_version(run.statements(), "the store");
  if (found == 0 && !has_table(run.statements(), "waybill_schema")) {
    script.add(std::string(texts::create_version_table));
    if (!has_table(run.statements(), backends::kOutboxName))
      record_application_made_tables(run.statements(), find_application_made_tables(run.statements()));
  }
  const std::string rules = run_init(run, options, [](const std::function<void()>& work) { work(); });
  script.set_note(rules, asked.note_after_init(script.note(rules), options.path, false, now));
  std::string text = script.schema_changes() + script.writes();
  for (std::size_t done = found; done < texts::kSchema.size(); ++done) text += record_migration_sql(done + 1);
  if (text.empty()) return text;
  // Rebuilding a table drops the old one, which must not cascade to the rows that refer to it.
  const bool rebuilds = text.find("DROP TABLE waybill_former") != std::string::npos;
  return backends::spaced_out((rebuilds ? "PRAGMA foreign_keys = OFF;\n" : "") + ("SAVEPOINT waybill_init;\n" + text) +
                              "RELEASE waybill_init;\nPRAGMA journal_mode = WAL;\n");
}

}  // namespace

void create_tables(SqliteOptions options, const backends::FirstRules& first_rules) {
  options.mode = OpenMode::create;
  if (!first_rules.preset.empty()) options.durability = Durability::full;  // Rules must outlast a power cut.
  Connection connection(options);
  register_sql_functions(connection.handle());
  // Rebuilding a table drops the old one, which must not cascade to the rows that refer to it.
  connection.statements().driver().execute("PRAGMA foreign_keys = OFF", "migrate");
  // Log lines are held back until the commit, so that no change is reported that is then rolled back.
  std::vector<std::pair<LogLevel, std::string>> lines;
  const auto say = [&] {
    for (const auto& [level, line] : std::exchange(lines, {}))
      if (options.log) options.log(level, line);
  };
  const LogSink keep = [&](LogLevel level, std::string_view line) { lines.emplace_back(level, line); };
  backends::InitRun run(connection.statements(), keep, first_rules, nullptr);
  run_init(run, options, [&](const std::function<void()>& work) {
    say();
    WriteTransaction transaction(connection);
    work();
    transaction.commit();
    say();
  });
  say();
  // Last, so that an `init` that is refused leaves the application's file as it was.
  enter_wal_mode(connection.handle(), options.busy_timeout, "open '" + options.path + "'");
}

std::vector<MissingPart> missing_own_parts(Statements& statements) {
  return missing_parts_of_script(statements, sqlite_schema_sql({}));
}

std::vector<MissingPart> missing_parts(backends::Table& table) {
  std::string script = current_schema() + table.schema();
  if (has_table(table.rows(), "waybill_subscription")) script += texts::create_subscription_tables;
  return table.needed(missing_parts_of_script(table.rows(), script));
}

bool has_index(Statements& statements, std::string_view name) {
  return first_integer(statements.get(texts::has_index).add(statements.texts().render(name))) == 1;
}

void ensure_index(Statements& statements, std::string_view name, std::string_view create) {
  if (!has_index(statements, name)) statements.driver().execute(statements.texts().render(create), "create an index");
}

}  // namespace waybill::sqlite

namespace waybill {

std::string sqlite_schema_sql(const SqliteOptions& options) {
  // The script makes the sqlite3 shell create what a fresh file gets from `init`. It uses a savepoint, which acts as a
  // transaction by itself, but can also be nested in the transaction of a migration tool.
  std::string text = sqlite::new_file_pragmas(options) + "SAVEPOINT waybill_init;\n";
  text += std::string(sql::sqlite::create_version_table) + ";\n\n";
  std::size_t version = 0;
  for (const auto& step : sql::sqlite::kSchema)
    text += sqlite::with_inbox_default(step.text) + "\n\n" + sqlite::record_migration_sql(++version);
  std::optional<sqlite::Connection> connection;
  const auto connect = [&]() -> auto& {
    sqlite::register_sql_functions(connection.emplace(options).handle());
    return connection->statements();
  };
  // The script needs no path, but the rules must be those of a file.
  text += backends::delivery_tables_sql(sqlite::driver_of(nullptr), "", options.table,
                                        sqlite::option_rules(options).first_rules("any file", {}), connect,
                                        std::identity{});
  text += std::string(sql::sqlite::create_subscription_tables) + "\n\n";
  if (options.full_indexes) text += std::string(sql::sqlite::full_indexes) + "\n\n";
  // Last, since SQLite refuses it at the beginning of a transaction, but ignores it in one that has written.
  return backends::spaced_out(text + "RELEASE waybill_init;\nPRAGMA journal_mode = WAL;\n");
}

std::string sqlite_schema_sql_for_database(const SqliteOptions& options) {
  std::error_code unknown;
  if (!std::filesystem::exists(options.path, unknown) && !unknown) return sqlite_schema_sql(options);
  SqliteOptions reading = options;
  reading.mode = OpenMode::read_only;
  sqlite::Connection connection(reading);
  return backends::has_event_tables(connection.statements()) ? sqlite::recorded_script(connection, reading)
                                                             : sqlite_schema_sql(options);
}

std::vector<std::string> sqlite_init_plan(const SqliteOptions& options) {
  SqliteOptions reading = options;
  reading.mode = OpenMode::read_only;
  std::vector<std::string> plan;
  std::error_code unknown;
  if (!std::filesystem::exists(options.path, unknown) && !unknown) {
    plan.push_back("create the file " + options.path);
    reading.path = ":memory:";
  }
  sqlite::Connection connection(reading);
  sqlite::register_sql_functions(connection.handle());
  if (plan.empty() && !connection.is_immutable() &&
      first_text(connection.statements().get("PRAGMA journal_mode")) != "wal")
    plan.emplace_back("change the journal mode to WAL");
  backends::InitRun run(connection.statements(), options.log,
                        sqlite::option_rules(options).first_rules(options.path, {}), &plan);
  sqlite::run_init(run, reading, [](const std::function<void()>& work) { work(); });
  return plan;
}

}  // namespace waybill
