#pragma once
// Only for these schemes is the address of each connection checked.

#include "waybill/url.hpp"

namespace waybill::transports {

/// The result is always false in a build without HTTP, so that the code about addresses is not linked there.
[[nodiscard]] inline bool is_web([[maybe_unused]] const Url& url) {
#ifdef WAYBILL_WITH_HTTP
  return url.scheme == "http" || url.scheme == "https";
#else
  return false;
#endif
}

}  // namespace waybill::transports
