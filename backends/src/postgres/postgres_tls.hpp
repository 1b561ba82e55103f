#pragma once
// Enforces the TLS and authentication settings that libpq would silently ignore, such as a missing certificate file or
// a variable that an older libpq does not know. Each such setting is either honoured, or the connection is refused.

#include <map>
#include <string>

namespace waybill::postgres {

/// Values that must replace the user's. An empty one replaces nothing.
struct TlsOverrides {
  std::string sslmode{};
  std::string sslrootcert{};
};

/// Returns every setting that this libpq knows, from the text, its service file and the variables. Connects nowhere.
[[nodiscard]] std::map<std::string, std::string> effective_settings(const std::string& connection);

/// Throws StorageError `denied` if a connection would be less safe than the effective settings ask.
[[nodiscard]] TlsOverrides tls_overrides(std::map<std::string, std::string> settings);

}  // namespace waybill::postgres
