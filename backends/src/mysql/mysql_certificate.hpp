#pragma once
// Makes Connector/C 3.4 check a server's certificate as its earlier versions do.
//
// Left to itself, 3.4 ignores the authority unless it also checks the host name. It checks less for a loopback
// address, which may be a tunnel, and nothing at all if the variable MARIADB_TLS_DISABLE_PEER_VERIFICATION is set.

#include "mysql/mysql_api.hpp"

namespace waybill::mysql {

/// Call it before connecting. Decides by the library that is running, which may be newer than its headers.
void demand_trusted_certificate(MYSQL* mysql, bool for_host);

}  // namespace waybill::mysql
