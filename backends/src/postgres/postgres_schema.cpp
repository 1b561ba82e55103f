// Creates the tables.

#include "postgres/postgres_store.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {

void Store::migrate() {
  Connection connection(options_);
  remote::Transaction transaction(connection);
  Pipeline& pipeline = connection.pipeline();
  if (!options_.schema.empty()) pipeline.execute("CREATE SCHEMA IF NOT EXISTS " + in_quotes(options_.schema));
  pipeline.execute("CREATE TABLE IF NOT EXISTS waybill_schema (version integer PRIMARY KEY, name text NOT NULL)");
  for (std::size_t done = known_version(connection.statements(), "the database");
       done < sql::postgres::kSchema.size();) {
    const auto& step = sql::postgres::kSchema[done++];
    pipeline.execute(render(step.text) + "INSERT INTO waybill_schema VALUES (" + std::to_string(done) + ", '" +
                     std::string(step.name) + "')");
  }
  pipeline.execute(render(sql::postgres::create_subscription_tables));
  transaction.commit();
}

void create_subscription_tables(Store& store) {
  store.write("subscriptions", [&] {
    if (!has_table(store.rows(), "waybill_subscription"))
      store.connection().pipeline().execute(render(sql::postgres::create_subscription_tables));
  });
}

}  // namespace waybill::postgres
