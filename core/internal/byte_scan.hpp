#pragma once
// Fast character tests for the texts of every event. They treat eight bytes as one 64-bit word and test them together
// (SWAR, "SIMD within a register"). This header is internal.

#include <cstdint>
#include <cstring>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {
namespace byte_scan {

inline constexpr std::uint64_t kEachByte = 0x0101010101010101U;
inline constexpr std::uint64_t kHighBits = kEachByte * 0x80;

/// Returns a word in which some byte has its high bit set if, and only if, a byte of `eight` is below `bound`, which is
/// at most 128. The subtraction wraps such a byte around, and `& ~eight` leaves out bytes whose high bit was set
/// before. The other bits mean nothing.
[[nodiscard]] constexpr std::uint64_t below(std::uint64_t eight, unsigned bound) noexcept {
  return (eight - kEachByte * bound) & ~eight;
}

/// Does the same for a byte that equals `byte`, which the XOR turns into 0.
[[nodiscard]] constexpr std::uint64_t equal(std::uint64_t eight, unsigned byte) noexcept {
  return below(eight ^ kEachByte * byte, 1);
}

/// Returns whether `mark` sets a high bit for any eight bytes of the text. A short text is filled up with blanks. In a
/// longer one the last word may overlap the one before it, so that no bytes are left over.
template <class Mark>
[[nodiscard]] bool marks_any(std::string_view text, Mark mark) noexcept {
  std::uint64_t eight = kEachByte * ' ';
  if (text.size() < sizeof eight) {
    for (const char byte : text) eight = eight << 8U | static_cast<unsigned char>(byte);
    return (mark(eight) & kHighBits) != 0;
  }
  const auto marks_at = [&](std::size_t at) {
    std::memcpy(&eight, text.data() + at, sizeof eight);
    return mark(eight);
  };
  std::uint64_t marks = marks_at(text.size() - sizeof eight);
  for (std::size_t at = 0; at + sizeof eight < text.size(); at += sizeof eight) marks |= marks_at(at);
  return (marks & kHighBits) != 0;
}

}  // namespace byte_scan

/// Returns whether the text is ASCII without a NUL.
[[nodiscard]] inline bool is_plain_ascii(std::string_view text) noexcept {
  return !byte_scan::marks_any(text, [](std::uint64_t eight) { return eight | byte_scan::below(eight, 1); });
}

/// Returns whether a byte of the text is below the blank.
[[nodiscard]] inline bool has_control_character(std::string_view text) noexcept {
  return byte_scan::marks_any(text, [](std::uint64_t eight) { return byte_scan::below(eight, ' '); });
}

/// Returns whether the text has a control character, a quote or a backslash.
[[nodiscard]] inline bool needs_json_escapes(std::string_view text) noexcept {
  return byte_scan::marks_any(text, [](std::uint64_t eight) {
    return byte_scan::below(eight, ' ') | byte_scan::equal(eight, '"') | byte_scan::equal(eight, '\\');
  });
}

}  // namespace waybill::detail
