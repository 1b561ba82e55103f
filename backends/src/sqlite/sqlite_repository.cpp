#include "common/sql_repository.hpp"
#include "sqlite/sqlite_operations.hpp"

namespace waybill {

std::unique_ptr<IEventRepository> open_sqlite(const SqliteOptions& options) {
  return std::make_unique<backends::SqlRepository<sqlite::Store>>(options);
}

}  // namespace waybill
