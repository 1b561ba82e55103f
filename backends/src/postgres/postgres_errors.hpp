#pragma once
// Translates errors of PostgreSQL and libpq into ServerError, whose code tells the caller what to do next.

#include <libpq-fe.h>

#include "sql/remote/remote_connection.hpp"

namespace waybill::postgres {

using remote::ServerError;

/// Returns the error of a failed statement. Its text has the server's message, but not the detail, which may quote a
/// payload.
[[nodiscard]] ServerError error_of(const PGresult* result);
/// Returns the error for a connection that broke or stopped answering.
[[nodiscard]] ServerError lost_connection(std::string_view message);
/// Returns the error for a connection that could not be opened.
[[nodiscard]] ServerError failed_connection(PGconn* connection);

}  // namespace waybill::postgres
