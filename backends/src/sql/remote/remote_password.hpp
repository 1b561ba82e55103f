#pragma once
// Fetches the password for a new connection to a server. It is fetched each time, because a password file or a password
// command may give a different one after a rotation.

#include <string>

#include "core/internal/password_file.hpp"
#include "sql/remote/remote_connection.hpp"

namespace waybill::remote {

/// Asks the options' command or file, and returns `fixed` if they have neither. Throws StorageError `denied`.
template <class StoreOptions>
[[nodiscard]] std::string fetch_current_password(const StoreOptions& options, const std::string& fixed,
                                                 Duration limit) try {
  if (options.password_command.empty()) return detail::current_password(options.password_file, fixed);
  return detail::password_from_command(options.password_command, limit);
} catch (const ConfigError& error) {
  throw ServerError(ErrorCode::denied, error.what(), {.breaks_connection = true});
}

}  // namespace waybill::remote
