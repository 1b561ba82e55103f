#pragma once
// Names that are longer than their column.

#include <string>

namespace waybill {

/// The text for a column of 64 characters: itself, or when it is longer its beginning and a digest of the whole.
[[nodiscard]] std::string fitted(std::string text);

}  // namespace waybill
