#pragma once
// Opens a connection to MySQL with a URL's password and TLS. This header is internal, not meant for users.

#include "waybill/backends/mysql.hpp"
#include "waybill/backends/mysql_outbox.hpp"

namespace waybill::mysql {

/// Connects to the first host of the options. The caller closes the connection. Throws StorageError.
[[nodiscard]] MYSQL* log_in(MysqlOptions options);
/// Throws StorageError `unavailable` if the server is read-only, for those who write to it without a store.
void require_writable(const MysqlOptions& options);

}  // namespace waybill::mysql
