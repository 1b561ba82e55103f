#pragma once
// Connects to PostgreSQL and logs in, without giving the password itself to a server that may be a false one.

#include <libpq-fe.h>

#include <chrono>
#include <map>
#include <string>

namespace waybill::postgres {

struct Login {
  std::string connection;  ///< A URI or `key=value` pairs.
  /// Settings of libpq that apply unless `connection` has its own.
  std::map<std::string, std::string> defaults{};
  /// Settings that replace those of `connection`. In both maps, an empty value sets nothing.
  std::map<std::string, std::string> overrides{};
  std::chrono::seconds timeout{0};  ///< For each address that is tried; 0 means none.
  bool allows_cleartext{false};  ///< A server on TCP may ask for the password itself. One on a Unix socket always may.
};

/// Works like PQconnectdbParams(), so the result may be a connection that has failed. Throws StorageError `denied` if
/// the server asks for the password itself and may not, and `unavailable` if the last server does not answer in time.
[[nodiscard]] PGconn* log_in(Login login);

}  // namespace waybill::postgres
