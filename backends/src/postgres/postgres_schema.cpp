// Creates the tables, and finds what a database lacks of them. `init` runs no DDL for what is there, since even
// CREATE INDEX IF NOT EXISTS would wait for writers, and hold up those behind it.

#include "postgres/postgres_schema.hpp"

#include "common/text_lists.hpp"
#include "features/backup/backups.hpp"
#include "postgres/postgres_access.hpp"
#include "postgres/postgres_shape.hpp"
#include "postgres/postgres_store.hpp"
#include "sql/option_rules.hpp"
#include "sql/schema/init_run.hpp"
#include "sql/schema/table_maker.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

using backends::MissingPart;

/// Returns the name behind `mark`, with its quotes.
std::string name_after_marker(const std::string& statement, std::string_view mark) {
  const std::size_t begin = statement.find(mark) + mark.size();
  const std::size_t end =
      statement[begin] == '"' ? statement.find('"', begin + 1) + 1 : statement.find_first_of(" (\n", begin);
  return statement.substr(begin, end - begin);
}

/// Returns the statement that creates the index, under another name if something else in the schema has its own.
std::string with_unused_index_name(Statements& statements, std::string create, const std::string& name,
                                   const std::string& table) {
  const std::optional<std::string> free = first_text(statements.get(sql::postgres::free_index_name).add(name, table));
  if (!free)
    throw StorageError(ErrorCode::schema, "index " + name + " of " + table +
                                              " can't be created, because other "
                                              "objects have that name and those with a number; rename one of them");
  return create.replace(create.find(name), name.size(), *free);
}

/// Returns the tables, triggers, functions and indexes of the script that the database lacks, each with the statement
/// that creates it. Each statement of the script is a CREATE at the start of a line, except for two DO blocks. One
/// creates waybill_append, and one completes the table before it. They get a CREATE in front for the moment, so that a
/// single split finds them all.
std::vector<MissingPart> missing_parts_of_script(Statements& statements, const std::string& script) {
  std::vector<MissingPart> missing;
  const std::string marked = backends::replaced_everywhere("\n" + render_sql(script), "\nDO ", "\nCREATE DO ");
  for (const std::string& rest : backends::split_at(marked, "\nCREATE ")) {
    if (rest.find_first_not_of('\n') == std::string::npos) continue;
    const std::string text = backends::replaced_everywhere(rest, "\nON ", " ON ");
    const std::string create = text.starts_with("DO ") ? text : "CREATE " + text;
    const auto lacks = [&](std::string_view query, const std::string& name, const std::string& table = {}) {
      return first_integer(statements.get(query).add(name, table)) != 1;
    };
    if (text.starts_with("TABLE") || text.starts_with("UNLOGGED TABLE")) {
      const std::string table = unquoted(name_after_marker(text, "EXISTS "));
      if (!has_table(statements, table)) missing.push_back({table, {}, create});
    } else if (text.starts_with("DO ") && text.find("FUNCTION ") == std::string::npos) {
      if (!missing.empty() && missing.back().table == "waybill_lock") missing.back().create_sql += "\n" + create;
    } else if (text.starts_with("OR REPLACE TRIGGER")) {
      const std::string name = name_after_marker(text, "TRIGGER ");
      const std::string table = name_after_marker(text, " ON ");
      if (lacks(sql::postgres::has_trigger, name, table)) missing.push_back({table, name, create, "trigger"});
    } else if (text.starts_with("OR REPLACE FUNCTION") || text.starts_with("DO ")) {
      const std::string name = name_after_marker(text, "FUNCTION ");
      if (lacks(sql::postgres::has_function, name)) missing.push_back({name, {}, create, "function"});
    } else {
      const std::string name = unquoted(name_after_marker(text, "EXISTS "));
      const std::string table = name_after_marker(text, " ON ");
      if (lacks(sql::postgres::has_index, name, table))
        missing.push_back({unquoted(table), name, with_unused_index_name(statements, create, name, table)});
    }
  }
  return own_parts(statements, shape_rules(), std::move(missing));
}

std::string full_schema_script(bool full_indexes) {
  std::string script = std::string(sql::postgres::create_version_table) + "\n\n";
  for (const auto& step : sql::postgres::kSchema) script.append(step.text).append("\n\n");
  script.append(sql::postgres::create_subscription_tables).append("\n\n");
  return full_indexes ? script.append(sql::postgres::full_indexes).append("\n\n") : script;
}

std::string insert_schema_versions_sql() {
  std::vector<std::string> rows;
  for (const auto& step : sql::postgres::kSchema)
    rows.push_back("(" + std::to_string(rows.size() + 1) + ", '" + std::string(step.name) + "')");
  return "INSERT INTO waybill_schema (version, name)\nVALUES " + backends::list_of(rows) + " ON CONFLICT DO NOTHING;";
}

bool lacks_schema(Statements& statements, const std::string& schema) {
  return !schema.empty() && first_integer(statements.get(sql::postgres::has_schema).add(schema)) == 0;
}

// Replacing a function locks no table, and a call that is running ends with the old one.
void replace_append_function(Statements& statements) {
  const std::string script = render_sql(sql::postgres::kSchema.back().text);
  statements.driver().execute(script.substr(script.find("\nDO ")), "replace function waybill_append");
}

// Call it last: the table stays locked until the commit.
void update_default_attempts(backends::InitRun& run) {
  run.update_default_attempts(shape_rules(), [&](const std::string& table) {
    if (table == backends::kOutboxName) replace_append_function(run.statements());
    run.statements().driver().execute("SET LOCAL lock_timeout = '1s';\nALTER TABLE " + table +
                                          " ALTER COLUMN max_retry_count SET DEFAULT " +
                                          std::to_string(kDefaultAttempts),
                                      "change a default of " + table);
  });
}

void update_append_function(backends::InitRun& run) {
  Statements& statements = run.statements();
  std::string advice;
  bool may_renew = false;
  // The query returns whether the function is outdated, what is wrong, what to do, and whether this role may replace
  // it.
  if (const Query row(statements.get(sql::postgres::check_function)); row->next() && row->integer(0) != 0) {
    advice = std::string(row->text(1)) + "; " + std::string(row->text(2));
    may_renew = row->integer(3) != 0 || statements.driver().is_script;  // Another role runs a script.
  }
  if (may_renew) {
    run.change("replace", "function waybill_append", [&] { replace_append_function(statements); });
  } else if (!advice.empty() && run.log()) {
    run.log()(LogLevel::warning, advice);
  }
}

// All migrations so far only create things, so creating what is missing runs them.
void bring_up_to_date(backends::InitRun& run, Connection& connection, const PostgresOptions& options) {
  Statements& statements = run.statements();
  require_schema_version_visible(statements);
  // This puts the schema of an existing store first on the search_path, so that new objects are created beside it.
  if (options.schema.empty()) (void)first_text(connection.statements().get(sql::postgres::create_beside_store));
  // The statements need waybill's own types, indexes and trigger. A dump of the schema alone has waybill_schema too.
  if (!options.convert && has_table(statements, backends::kOutboxName) && !has_table(statements, "waybill_schema"))
    throw StorageError(ErrorCode::schema,
                       "the table biz_outbox_event that is there was not made by waybill, or waybill_schema is lost; "
                       "nothing was changed. If the table is your own, keep waybill's tables apart with "
                       "schema=waybill&layout=biz_outbox_event&table=SCHEMA.biz_outbox_event in the store's URL. "
                       "If waybill made it or may alter it, run `waybill init` with convert=true in the store's URL");
  const auto missing = [&] { return missing_parts_of_script(statements, full_schema_script(options.full_indexes)); };
  const auto migrate = [&](std::size_t found) {
    if (found == sql::postgres::kSchema.size()) return;
    make_parts(statements, missing(), {});
    connection.pipeline().execute(insert_schema_versions_sql());
  };
  run.bring_up_to_date(
      known_version(statements, "the database"),
      {.rules = shape_rules(), .missing = missing, .migrate = migrate, .mend = [&](const backends::TableDrift& drift) {
         repair_table(statements, drift);
       }});
  update_append_function(run);
}

/// Returns what `init` would run on a database that has a table of events.
std::string recorded_script(Connection& connection, const PostgresOptions& options) {
  Statements& real = connection.statements();
  const Timestamp now = connection.now();
  backends::InitScript script(real);
  const backends::OptionRules asked = backends::server_option_rules(options);
  backends::InitRun run(real, options.log, asked.first_rules({}, now), script);
  bring_up_to_date(run, connection, options);
  const std::string rules = run.add_delivery_tables(
      options.table, [&](const std::string& text) { return missing_parts_of_script(run.statements(), text); },
      [](const auto& work) { work(); });
  update_default_attempts(run);
  script.set_note(rules, asked.note_after_init(script.note(rules), {}, false, now));
  std::string text = script.schema_changes() + script.writes();
  if (schema_version(real) != sql::postgres::kSchema.size()) text += insert_schema_versions_sql() + "\n";
  if (text.empty()) return text;
  text = "SET LOCAL lock_timeout = '5s';\n" + text;  // Writers wait behind DDL that waits.
  // The role that runs the script may have another first schema than the store's.
  text = (options.schema.empty() ? std::string(sql::postgres::create_beside_store)
                                 : "SET search_path = " + dialect().quoted(options.schema)) +
         ";\n" + text;
  return backends::spaced_out(text);
}

void lock_schema(Statements& statements) {
  statements.driver().execute(render_sql(sql::postgres::lock_init), "wait for another change of the schema");
}

}  // namespace

void change_schema(remote::Connection& connection, const std::function<void()>& change) {
  const remote::Transaction transaction(connection);
  lock_schema(connection.statements());
  change();
  connection.commit();
}

void Store::migrate() {
  Connection connection(remote::patient(options_, std::chrono::hours{24}));  // An index may take long to build.
  Statements& statements = connection.statements();
  connection.pipeline().use_savepoints();  // Setting up a user's table goes on after some errors.
  change_schema(connection, [&] {
    if (lacks_schema(statements, options_.schema))
      statements.driver().execute("CREATE SCHEMA " + dialect().quoted(options_.schema), "create the schema");
    const backends::FirstRules first_rules = backends::server_option_rules(options_).first_rules({}, connection.now());
    backends::InitRun run(statements, options_.log, first_rules, nullptr);
    bring_up_to_date(run, connection, options_);
    // The rows that a table has at its first `init` are copied only then.
    if (options_.table && !has_table(statements, options_.table->delivery_table))
      require_no_hidden_rows(statements, tables_of_mapping(statements, *options_.table), OpenMode::read_only);
    create_delivery_tables(
        statements, options_.table, first_rules, options_.log,
        [&](const std::string& script) { return missing_parts_of_script(statements, script); },
        [](const auto& work) { work(); });
    update_default_attempts(run);
  });
}

std::vector<MissingPart> missing_parts(backends::Table& table) {
  return table.needed(missing_parts_of_script(table.rows(), full_schema_script(false) + table.schema()));
}

void create_subscription_tables(Store& store) {
  const auto missing = [&] {
    return missing_parts_of_script(store.rows(), std::string(sql::postgres::create_subscription_tables));
  };
  store.write("subscriptions", [&] {
    if (!backends::lacks_needed_part(missing())) return;  // An `init` that builds an index may hold the lock for long.
    lock_schema(store.rows());
    make_parts(store.rows(), missing(), {});
  });
}

}  // namespace waybill::postgres

namespace waybill {

std::string postgres_schema_sql(const PostgresOptions& options) {
  const std::string schema = postgres::dialect().quoted(options.schema);
  std::string text =
      options.schema.empty() ? "" : "CREATE SCHEMA IF NOT EXISTS " + schema + ";\nSET search_path = " + schema + ";\n";
  postgres::Pipeline unconnected(nullptr);
  const postgres::SessionValues values;
  std::optional<postgres::Connection> connection;
  const std::string delivery = delivery_tables_sql(
      driver_of(unconnected, values), "\nON CONFLICT (name) DO UPDATE SET value = excluded.value", options.table,
      backends::server_option_rules(options).first_rules({}, {}),
      [&]() -> auto& { return connection.emplace(options).statements(); },
      [](const std::string& script) { return postgres::render_sql(script); });
  text += postgres::render_sql(postgres::full_schema_script(options.full_indexes) +
                               postgres::insert_schema_versions_sql() + "\n") +
          delivery;
  return backends::spaced_out(text);
}

std::string postgres_schema_sql_for_database(const PostgresOptions& options) {
  const PostgresOptions reading = remote::in_mode(options, OpenMode::read_only);
  std::optional<postgres::Connection> connection;
  try {
    connection.emplace(reading);
  } catch (const StorageError& error) {
    if (options.log) options.log(LogLevel::warning, error.what() + std::string(". So the text is for a new store"));
    return postgres_schema_sql(options);
  }
  return backends::has_event_tables(connection->statements()) ? postgres::recorded_script(*connection, reading)
                                                              : postgres_schema_sql(options);
}

std::vector<std::string> postgres_init_plan(const PostgresOptions& options) {
  postgres::Connection connection(remote::in_mode(options, OpenMode::read_only));
  backends::Statements& statements = connection.statements();
  std::vector<std::string> plan;
  if (postgres::lacks_schema(statements, options.schema)) plan.push_back("create schema " + options.schema);
  backends::InitRun run(statements, options.log, backends::server_option_rules(options).first_rules({}, {}), &plan);
  postgres::bring_up_to_date(run, connection, options);
  std::string listed;  // The chosen table may be that of the jobs.
  for (const std::optional<TableModel>& model : {std::optional(*known_table("biz_message_event")), options.table})
    if (model && !has_table(statements, model->delivery_table) &&
        std::exchange(listed, model->delivery_table) != model->delivery_table)
      plan.push_back("create table " + model->delivery_table);
  postgres::update_default_attempts(run);
  return plan;
}

}  // namespace waybill
