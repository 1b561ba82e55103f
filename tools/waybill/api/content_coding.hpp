#pragma once
// Compressed bodies of requests (RFC 9110, 8.4).

#include <cstddef>
#include <string>
#include <variant>

#include "server/http_server.hpp"

namespace waybill::cli::api {

/// Returns the body with its Content-Encoding undone, or the refusal: 415 for an unknown coding, 400 for a body that
/// is not what it says, 413 as soon as more than `most` bytes have come out.
[[nodiscard]] std::variant<std::string, server::HttpResponse> decoded_body(const server::HttpRequest& request,
                                                                           std::size_t most);
/// Returns the 413 for a body that is too long when it is decompressed.
[[nodiscard]] server::HttpResponse too_long_unpacked();

}  // namespace waybill::cli::api
