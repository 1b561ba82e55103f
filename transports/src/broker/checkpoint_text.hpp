#pragma once
// What the consumers' checkpoints are made of.

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

namespace waybill::brokers {

/// 16 hexadecimal digits of FNV-1a. They are stored, and name sessions at brokers, so this must never change.
[[nodiscard]] inline std::string fingerprint_of(std::initializer_list<std::string_view> parts) {
  constexpr std::uint64_t kPrime = 0x100000001b3;
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const std::string_view part : parts) {
    for (const char byte : part) hash = (hash ^ static_cast<unsigned char>(byte)) * kPrime;
    hash = (hash ^ part.size()) * kPrime;
  }
  std::string digits;
  for (; digits.size() < 16; hash <<= 4U) digits += "0123456789abcdef"[hash >> 60U];
  return digits;
}

/// Returns the text up to the first separator, and leaves what follows that.
inline std::string_view cut_word(std::string_view& text, char separator = ' ') {
  const std::string_view word = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), word.size() + 1));
  return word;
}

/// The number that the text begins with, or 0.
[[nodiscard]] inline std::uint64_t number_in(std::string_view text) {
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

}  // namespace waybill::brokers
