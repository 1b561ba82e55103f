#include "mysql/mysql_store.hpp"

#include "mysql/mysql_schema.hpp"

namespace waybill::mysql {

Store::Store(const MysqlOptions& options) : remote::Store({options.database, options}), options_(options) { start(); }

void Store::migrate() {
  MysqlOptions patient = options_;
  patient.timeout = std::max<Duration>(options_.timeout, std::chrono::hours{24});  // An index may take long to build.
  Connection connection(patient);
  mysql::migrate(connection, options_);
}

std::string_view Store::missing_replay_index() {
  return indexes_of(rows(), "biz_outbox_event").contains("idx_published") ? "" : kPublishedIndexSql;
}

void create_subscription_tables(Store& store) {
  store.guarded("subscriptions", [&] { make_parts(store.rows(), missing_for_subscriptions(store.rows()), {}); });
}

}  // namespace waybill::mysql
