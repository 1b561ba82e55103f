#pragma once
// Applies the option `tls=` in either client library.

#include "mysql/mysql_api.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Call it before connecting. If TLS is required but not offered, connecting then fails before a byte is sent.
void set_tls(MYSQL* mysql, const MysqlOptions& options);

}  // namespace waybill::mysql
