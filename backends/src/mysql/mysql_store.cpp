// Opens a MySQL or MariaDB store. The other methods of mysql::Store are in the files for their subjects.

#include "mysql/mysql_store.hpp"

#include "mysql/mysql_schema.hpp"
#include "repository/sql_repository.hpp"
#include "sql/option_rules.hpp"

namespace waybill::mysql {

Store::Store(const MysqlOptions& options) : remote::Store({options.database, options}), options_(options) { start(); }

bool Store::apply_rules() {
  if (options_.mode == OpenMode::read_write && !options_.table) notice_replaced_outbox(*this);
  return apply_server_rules(*this, options_, options_.host + ":" + std::to_string(options_.port) + options_.database);
}

std::string_view Store::missing_replay_index_ddl() {
  return indexes_of(rows(), "biz_outbox_event").contains("idx_published") ? "" : kPublishedIndexSql;
}

void Store::build_replay_index() {
  Connection own(remote::patient(options_, std::chrono::hours{24}));
  if (own.has_other_primaries()) throw StorageError(ErrorCode::denied, "a cluster stops its writers meanwhile");
  own.execute("SET lock_wait_timeout = 1");  // Writers wait behind an ALTER TABLE that waits.
  own.change_schema(std::string(kPublishedIndexSql) + ", LOCK = NONE");
}

}  // namespace waybill::mysql

std::unique_ptr<waybill::IEventRepository> waybill::open_mysql(const MysqlOptions& options) {
  return std::make_unique<backends::SqlRepository<mysql::Store>>(options);
}
