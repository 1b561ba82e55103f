// Creates the tables, and finds what a database lacks of them. `init` runs no DDL for what is there, since even
// CREATE INDEX IF NOT EXISTS would wait for writers, and hold up those behind it.

#include "common/init_run.hpp"
#include "common/text_lists.hpp"
#include "postgres/postgres_store.hpp"
#include "waybill/backends/schema_tools.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

using backends::MissingPart;

/// Returns the name behind `mark`, with its quotes.
std::string name_behind(const std::string& statement, std::string_view mark) {
  const std::size_t begin = statement.find(mark) + mark.size();
  const std::size_t end =
      statement[begin] == '"' ? statement.find('"', begin + 1) + 1 : statement.find_first_of(" (\n", begin);
  return statement.substr(begin, end - begin);
}

std::string without_quotes(std::string name) {
  std::erase(name, '"');
  return name;
}

/// Each statement of the script is a CREATE at the start of a line.
std::vector<MissingPart> missing_of(Statements& statements, const std::string& script) {
  std::vector<MissingPart> missing;
  for (const std::string& rest : backends::split_at("\n" + render(script), "\nCREATE ")) {
    if (rest.find_first_not_of('\n') == std::string::npos) continue;
    const std::string text = backends::replaced_everywhere(rest, "\nON ", " ON ");
    const std::string_view kind = text.starts_with("TABLE")                 ? "table"
                                  : text.starts_with("OR REPLACE FUNCTION") ? "function"
                                  : text.starts_with("OR REPLACE TRIGGER")  ? "trigger"
                                                                            : "index";
    const std::string name = name_behind(text, kind == "function"  ? "FUNCTION "
                                               : kind == "trigger" ? "TRIGGER "
                                                                   : "EXISTS ");
    const std::string table = kind == "index" || kind == "trigger" ? name_behind(text, " ON ") : "";
    if (first_integer(statements.get(sql::postgres::has_part).add(name, table)) == 1) continue;
    missing.push_back({without_quotes(table.empty() ? name : table), table.empty() ? "" : without_quotes(name),
                       "CREATE " + text, kind});
  }
  return missing;
}

std::string whole_script(bool full_indexes) {
  std::string script = std::string(sql::postgres::create_version_table) + "\n\n";
  for (const auto& step : sql::postgres::kSchema) script.append(step.text).append("\n\n");
  script.append(sql::postgres::create_subscription_tables).append("\n\n");
  return full_indexes ? script.append(sql::postgres::full_indexes).append("\n\n") : script;
}

std::string version_rows() {
  std::vector<std::string> rows;
  for (const auto& step : sql::postgres::kSchema)
    rows.push_back("(" + std::to_string(rows.size() + 1) + ", '" + std::string(step.name) + "')");
  return "INSERT INTO waybill_schema (version, name)\nVALUES " + backends::list_of(rows) + " ON CONFLICT DO NOTHING;";
}

bool lacks_schema(Statements& statements, const std::string& schema) {
  return !schema.empty() && first_integer(statements.get(sql::postgres::has_schema).add(schema)) == 0;
}

}  // namespace

// All migrations so far only create things, so creating what is missing runs them. One transaction holds it all.
void Store::migrate() {
  PostgresOptions patient = options_;
  patient.timeout = std::max<Duration>(options_.timeout, std::chrono::hours{24});  // An index may take long to build.
  Connection connection(patient);
  Statements& statements = connection.statements();
  connection.pipeline().use_savepoints();  // Setting up a user's table goes on after some errors.
  remote::Transaction transaction(connection);
  connection.pipeline().execute(render(sql::postgres::lock_init));
  if (lacks_schema(statements, options_.schema))
    statements.driver().execute("CREATE SCHEMA " + dialect().quoted(options_.schema), "create the schema");
  const std::size_t found = known_version(statements, "the database");
  make_parts(statements, missing_of(statements, whole_script(options_.full_indexes)),
             found != 0 ? options_.log : LogSink{});
  if (found < sql::postgres::kSchema.size()) connection.pipeline().execute(version_rows());
  create_delivery_tables(
      statements, options_.table, options_.log,
      [&](const std::string& script) { return missing_of(statements, script); }, [](const auto& work) { work(); });
  connection.commit();
}

std::vector<MissingPart> missing_parts(backends::Table& table) {
  return table.needed(missing_of(table.rows(), whole_script(false) + table.schema()));
}

void create_subscription_tables(Store& store) {
  store.write("subscriptions", [&] {
    make_parts(store.rows(), missing_of(store.rows(), std::string(sql::postgres::create_subscription_tables)), {});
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
      driver_of(unconnected, values), "\nON CONFLICT (name) DO UPDATE SET value = excluded.value",
      options.table, [&]() -> auto& { return connection.emplace(options).statements(); });
  text += postgres::render(postgres::whole_script(options.full_indexes) + postgres::version_rows() + "\n" + delivery);
  return backends::spaced_out(text);
}

std::vector<std::string> postgres_init_plan(const PostgresOptions& options) {
  PostgresOptions reading = options;
  reading.mode = OpenMode::read_only;
  postgres::Connection connection(reading);
  backends::Statements& statements = connection.statements();
  (void)known_version(statements, "the database");
  std::vector<std::string> plan;
  if (postgres::lacks_schema(statements, options.schema)) plan.push_back("create schema " + options.schema);
  for (const auto& part : postgres::missing_of(statements, postgres::whole_script(options.full_indexes)))
    if (part.index.empty() || has_table(statements, part.table)) plan.push_back("create " + part.name());
  for (const std::optional<TableModel>& model : {std::optional(*known_table("biz_message_event")), options.table})
    if (model && !has_table(statements, model->delivery_table) &&
        (plan.empty() || !plan.back().ends_with(model->delivery_table)))
      plan.push_back("create table " + model->delivery_table);
  return plan;
}

}  // namespace waybill
