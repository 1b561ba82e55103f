#include "support/postgres_server.hpp"

#include <cstdlib>
#include <set>
#include <stdexcept>

#include "support/prepared.hpp"

namespace waybill::test {

std::string postgres_server_url() {
  if (const char* url = std::getenv("WAYBILL_TEST_POSTGRES"); url != nullptr && *url != '\0') return url;
  throw std::runtime_error(
      "WAYBILL_TEST_POSTGRES names no server. `tools/test` starts one and sets it; by hand, use tools/postgres-server");
}

PostgresClient::PostgresClient(const PostgresOptions& options)
    : handle_(PQconnectdb(options.connection.c_str()), PQfinish) {
  if (PQstatus(handle()) != CONNECTION_OK) throw std::runtime_error(PQerrorMessage(handle()));
  run("SET client_min_messages = error; SET client_encoding = 'UTF8'");
  if (!options.schema.empty()) run("SET search_path = \"" + options.schema + "\"");
}

std::string PostgresClient::value(const std::string& sql) {
  const std::unique_ptr<PGresult, decltype(&PQclear)> result(PQexec(handle(), sql.c_str()), PQclear);
  if (PQresultStatus(result.get()) == PGRES_FATAL_ERROR)
    throw std::runtime_error(sql.substr(0, 200) + ": " + PQerrorMessage(handle()));
  return PQntuples(result.get()) > 0 && PQnfields(result.get()) > 0 ? PQgetvalue(result.get(), 0, 0) : "";
}

PostgresDatabase::PostgresDatabase(bool keeps_definitions)
    : PostgresClient({.connection = postgres_server_url()}), options_{.connection = postgres_server_url()} {
  int slot = keeps_definitions ? 1001 : 1;
  while (value("SELECT pg_try_advisory_lock(" + std::to_string(slot) + ")") != "t") ++slot;
  options_.schema = "waybill_test_" + std::to_string(slot);
  run("SET search_path = " + options_.schema);
  PostgresOptions creating = options_;
  creating.mode = OpenMode::create;
  // A property comes here with every input.
  static std::set<int> created;
  if (keeps_definitions)
    once_per_run(options_.schema, [&] { (void)open_postgres(creating); });
  else if (created.insert(slot).second)
    (void)open_postgres(creating);
  empty_tables();
}

void PostgresDatabase::empty_tables() {
  run(R"(DO $$ DECLARE name text; BEGIN
           FOR name IN SELECT relname FROM pg_class WHERE relnamespace = current_schema()::regnamespace
                       AND relkind = 'r' AND relname NOT IN ('waybill_schema', 'waybill_note')
           LOOP EXECUTE format('DELETE FROM %I', name); END LOOP;
         END $$;
         DELETE FROM waybill_note WHERE name NOT LIKE 'table of %')");
}

std::string PostgresDatabase::url() const {
  return options_.connection + (options_.connection.find('?') == std::string::npos ? "?" : "&") +
         "schema=" + options_.schema;
}

PostgresSchema::PostgresSchema()
    : PostgresClient({.connection = postgres_server_url()}), options_{.connection = postgres_server_url()} {
  options_.schema = "Waybill test " + value("SELECT pg_current_xact_id()");  // The name needs quotes on purpose.
  run("CREATE SCHEMA \"" + options_.schema + "\"; SET search_path = \"" + options_.schema + "\"");
}

PostgresSchema::~PostgresSchema() {
  const std::string drop = "ROLLBACK; SET lock_timeout = '5s'; DROP SCHEMA \"" + options_.schema + "\" CASCADE";
  PQclear(PQexec(handle(), drop.c_str()));
}

std::unique_ptr<IEventRepository> PostgresSchema::init() const {
  PostgresOptions creating = options_;
  creating.mode = OpenMode::create;
  return open_postgres(creating);
}

}  // namespace waybill::test
