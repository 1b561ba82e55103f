#pragma once
// Helpers for writing and parsing a checkpoint, which is the text in which a broker's consumer saves its position.

#include <initializer_list>

#include "core/internal/hash.hpp"
#include "core/internal/text.hpp"

namespace waybill::brokers {

/// Returns 16 hexadecimal digits of FNV-1a. They are stored and name sessions at brokers, so this must never change.
[[nodiscard]] inline std::string fingerprint_of(std::initializer_list<std::string_view> parts) {
  std::uint64_t hash = detail::kFnvOffsetBasis;
  for (const std::string_view part : parts) hash = (detail::fnv1a(part, hash) ^ part.size()) * detail::kFnvPrime;
  return detail::hex_digits(hash);
}

using detail::cut_word;

/// Returns the number that the text begins with, or 0.
[[nodiscard]] inline std::uint64_t leading_number_or_zero(std::string_view text) {
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

}  // namespace waybill::brokers
