#pragma once
// Reads the binary forms in which the server sends values.

#include <cstdint>
#include <string>
#include <string_view>

#include "common/text_lists.hpp"
#include "waybill/time.hpp"

namespace waybill::postgres {

using backends::uuid_text;

/// The server counts microseconds from this time.
inline constexpr Timestamp kServerEpoch = std::chrono::sys_days{std::chrono::year{2000} / 1 / 1};

/// Numbers and times come in network byte order, in as many bytes as their type has.
[[nodiscard]] inline std::int64_t read_big_endian_signed(std::string_view bytes) {
  std::uint64_t number = !bytes.empty() && (static_cast<unsigned char>(bytes.front()) & 0x80U) != 0 ? ~0ULL : 0;
  for (const char c : bytes) number = number << 8U | static_cast<unsigned char>(c);
  return static_cast<std::int64_t>(number);
}

/// A numeric is a row of 16-bit numbers: how many digits of base 10,000 it has, the power of the first, its sign, its
/// decimal places, and those digits.
[[nodiscard]] inline std::string numeric_text(std::string_view bytes) {
  constexpr std::int64_t kNegative = 0x4000;
  const auto field = [&](std::int64_t at) {
    return read_big_endian_signed(bytes.substr(static_cast<std::size_t>(2 * at), 2));
  };
  const std::int64_t first_power = field(1);
  const auto group = [&](std::int64_t power) {
    const std::int64_t at = first_power - power;
    return std::to_string(10'000 + (at >= 0 && at < field(0) ? field(4 + at) : 0)).substr(1);
  };
  if (field(2) != 0 && field(2) != kNegative) return "NaN";
  std::string text;
  for (std::int64_t power = first_power; power >= 0; --power) text += group(power);
  text.erase(0, text.find_first_not_of('0'));
  if (text.empty()) text = "0";
  std::string decimals;
  for (std::int64_t power = -1; std::ssize(decimals) < field(3); --power) decimals += group(power);
  if (!decimals.empty()) text += "." + decimals.substr(0, static_cast<std::size_t>(field(3)));
  return field(2) == kNegative ? "-" + text : text;
}

}  // namespace waybill::postgres
