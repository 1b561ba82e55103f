#pragma once
// What an error of PostgreSQL or of libpq means to a caller.

#include <libpq-fe.h>

#include "remote/remote_connection.hpp"

namespace waybill::postgres {

using remote::ServerError;

/// The text has the server's message, but not its detail, which may quote a payload.
[[nodiscard]] ServerError error_of(const PGresult* result);
/// For a connection that broke or fell silent.
[[nodiscard]] ServerError lost_connection(std::string_view message);
/// For a connection that could not be made.
[[nodiscard]] ServerError failed_connection(PGconn* connection);

}  // namespace waybill::postgres
