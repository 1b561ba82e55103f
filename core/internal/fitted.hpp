#pragma once
// Shortens over-long texts so that they fit a column and stay distinct. This header is internal, not meant for users.

#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Fits text into a column of 64 characters. A longer text is cut, and ends in `~` and a hash of the whole.
[[nodiscard]] std::string fitted(std::string text);

}  // namespace waybill
