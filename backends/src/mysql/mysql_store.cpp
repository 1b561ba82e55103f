// Opens a MySQL or MariaDB store. The other methods of mysql::Store are in the files for their subjects.

#include "mysql/mysql_store.hpp"

#include "common/rules/option_rules.hpp"
#include "common/sql_repository.hpp"
#include "mysql/mysql_schema.hpp"

namespace waybill::mysql {

Store::Store(const MysqlOptions& options) : remote::Store({options.database, options}), options_(options) { start(); }

bool Store::apply_rules() {
  if (options_.mode == OpenMode::read_write && !options_.table) notice_replaced_outbox(*this);
  return apply_server_rules(*this, options_, options_.host + ":" + std::to_string(options_.port) + options_.database);
}

std::string_view Store::missing_replay_index_ddl() {
  return indexes_of(rows(), "biz_outbox_event").contains("idx_published") ? "" : kPublishedIndexSql;
}

}  // namespace waybill::mysql

std::unique_ptr<waybill::IEventRepository> waybill::open_mysql(const MysqlOptions& options) {
  return std::make_unique<backends::SqlRepository<mysql::Store>>(options);
}
