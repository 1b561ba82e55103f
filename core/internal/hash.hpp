#pragma once
// Hashes and random names. This header is internal to Waybill and not meant for users.

#include <cstdint>
#include <string>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

inline constexpr std::uint64_t kFnvOffsetBasis = 0xCBF29CE484222325;
inline constexpr std::uint64_t kFnvPrime = 0x100000001B3;

/// Continues the 64-bit FNV-1a `hash` over `bytes`. Stores and brokers keep its values, so they must never change.
[[nodiscard]] constexpr std::uint64_t fnv1a(std::string_view bytes, std::uint64_t hash = kFnvOffsetBasis,
                                            std::uint64_t prime = kFnvPrime) noexcept {
  for (const char byte : bytes) hash = (hash ^ static_cast<unsigned char>(byte)) * prime;
  return hash;
}

/// Returns the number as 16 lower-case hexadecimal digits.
[[nodiscard]] inline std::string hex_digits(std::uint64_t number) {
  std::string digits;
  for (; digits.size() < 16; number <<= 4U) digits += "0123456789abcdef"[number >> 60U];
  return digits;
}

/// Returns `count` random hexadecimal digits from std::random_device.
[[nodiscard]] std::string random_hex(std::size_t count);

}  // namespace waybill::detail
