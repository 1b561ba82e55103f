#pragma once
// What `tls=` means, said to either client library.

#include "mysql/mysql_api.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill::mysql {

/// Before connecting. Where TLS is demanded and not offered, connecting then fails before a byte is sent.
void set_tls(MYSQL* mysql, const MysqlOptions& options);

}  // namespace waybill::mysql
