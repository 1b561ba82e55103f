#pragma once
// Compresses request bodies.

#include <string>
#include <string_view>

namespace waybill::transports {

/// Takes less than 4 GiB. Thread-safe.
[[nodiscard]] std::string gzipped(std::string_view plain);

}  // namespace waybill::transports
