#include "common/sql_repository.hpp"
#include "mysql/mysql_store.hpp"

namespace waybill {

std::unique_ptr<IEventRepository> open_mysql(const MysqlOptions& options) {
  return std::make_unique<backends::SqlRepository<mysql::Store>>(options);
}

}  // namespace waybill
