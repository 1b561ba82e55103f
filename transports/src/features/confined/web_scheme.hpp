#pragma once
// Recognizes http and https URLs. Only for these does the allow list check the IP address of each connection.

#include "waybill/url.hpp"

namespace waybill::transports {

/// The result is always false in a build without HTTP, so that the code about addresses is not linked there.
[[nodiscard]] inline bool is_http_or_https([[maybe_unused]] const Url& url) {
#ifdef WAYBILL_WITH_HTTP
  return url.scheme == "http" || url.scheme == "https";
#else
  return false;
#endif
}

}  // namespace waybill::transports
