#pragma once
// Checks the files and the proxy in an HTTP destination's options, and lists the secrets that its requests contain.

#include <string>
#include <vector>

#include "http/http_message.hpp"

namespace waybill::transports {

inline constexpr const char* kProxyForm =
    "write [SCHEME://][USER:PASSWORD@]HOST[:PORT] with http, https, socks4, socks4a, socks5 or socks5h";

/// Throws ConfigError for a file that can't be read, or a proxy that libcurl would refuse.
void require_usable_files_and_proxy(const HttpOptions& options);
/// Tells clients apart that must not share connections or certificates. A file that was replaced gives another key.
[[nodiscard]] std::string key_of_tls_files(const HttpOptions& options);
/// Returns the secrets that every request carries, which must be masked in answers. Those in the address are included,
/// because pages for 404 and redirects repeat it.
[[nodiscard]] std::vector<std::string> secrets_in_requests(const HttpOptions& options);

}  // namespace waybill::transports
