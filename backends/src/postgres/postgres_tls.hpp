#pragma once
// The settings of security that libpq would pass over in silence. Each is honoured or refused.

#include <string>

namespace waybill::postgres {

/// Values that must replace the user's. An empty one replaces nothing.
struct TlsOverrides {
  std::string sslmode{};
  std::string sslrootcert{};
};

/// Looks at the connection text, its service file and libpq's variables, and connects nowhere.
/// Throws StorageError `denied` if a connection would be less safe than they ask.
[[nodiscard]] TlsOverrides tls_overrides(const std::string& connection);

}  // namespace waybill::postgres
