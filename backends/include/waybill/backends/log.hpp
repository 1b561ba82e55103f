#pragma once
// Opens a database's log (the WAL of PostgreSQL, or the binlog of MySQL and MariaDB) for change data capture. Pass the
// result to log_source() of waybill/transports/sources.hpp. See docs/concepts/log.md. A build has these functions if
// its switch WAYBILL_WITH_LOG is on.

#include <memory>
#include <optional>
#include <string_view>

#include "waybill/change_log.hpp"
#include "waybill/registry.hpp"
#include "waybill/table_model.hpp"

namespace waybill {

/// Returns the kinds of logs that this build reads, by their schemes. Opening one connects to nothing, and takes the
/// table from the URL or from OpenContext::table.
[[nodiscard]] FactoryRegistry<IChangeLog> builtin_logs();

/// Reads a URL such as `postgres://app@db/shop?table=debezium`. Throws ConfigError.
[[nodiscard]] std::shared_ptr<const IChangeLog> open_log(std::string_view url,
                                                         const std::optional<TableModel>& table = std::nullopt);

}  // namespace waybill
