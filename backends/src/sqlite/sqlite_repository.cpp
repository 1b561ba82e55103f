#include "core/internal/sqlite_in_memory.hpp"
#include "repository/sql_repository.hpp"
#include "sqlite/sqlite_operations.hpp"

namespace waybill {

std::unique_ptr<IEventRepository> open_sqlite(const SqliteOptions& options) {
  if (detail::is_sqlite_in_memory(options.path)) throw ConfigError(std::string{detail::kSqliteNeedsFile});
  return std::make_unique<backends::SqlRepository<sqlite::Store>>(options);
}

}  // namespace waybill
