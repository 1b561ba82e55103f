#pragma once
// Opens a connection to PostgreSQL with a URL's password and TLS. This header is internal, not meant for users.

#include "waybill/backends/postgres.hpp"

struct pg_conn;  // libpq calls this type PGconn.

namespace waybill::postgres {

/// Returns a connection of libpq, which may have failed. The caller closes it. Throws as tls_overrides() does.
[[nodiscard]] pg_conn* connect_to(const PostgresOptions& options);

}  // namespace waybill::postgres
