#pragma once
// Applies the URL option `tls=` to a connection, in MariaDB's Connector/C as well as in Oracle's client library.

#include "mysql/mysql_api.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Call it before connecting. If TLS is required but not offered, connecting then fails before a byte is sent.
void set_tls(MYSQL* mysql, const MysqlOptions& options);

}  // namespace waybill::mysql
