#pragma once
// Names that are longer than their column.

#include <string>
#include <utility>

namespace waybill {

/// The text for a column of 64 characters: itself, or when it is longer its beginning and a digest of the whole.
[[nodiscard]] std::string fitted(std::string text);
/// Does the same as fitted(), and is the name to use in new code.
[[nodiscard]] inline std::string truncate_with_hash(std::string text) { return fitted(std::move(text)); }

}  // namespace waybill
