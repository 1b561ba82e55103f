#pragma once
// One request in plain HTTP to a server of Waybill's own. It never goes through a proxy.

#include "server/http_server.hpp"

namespace waybill::server {

/// `target` is the encoded path with its query. Throws StorageError `unavailable` unless the whole answer has come
/// within `timeout`.
[[nodiscard]] HttpResponse http_get(const ListenAddress& address, const std::string& target, Duration timeout);

}  // namespace waybill::server
