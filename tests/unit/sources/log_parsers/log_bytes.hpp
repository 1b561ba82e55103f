#pragma once
// Writes the bytes of a database's log. It shares no code with the parsers, so that a fault in them can't cancel out.

#include <zlib.h>

#include <functional>
#include <string>

#include "support/catch.hpp"
#include "waybill/error.hpp"

namespace waybill::test::formats {

using Catch::Matchers::Contains;

inline std::string little(std::uint64_t number, std::size_t size) {
  std::string bytes;
  for (std::size_t at = 0; at < size; ++at) bytes += static_cast<char>(number >> (8 * at));
  return bytes;
}

inline std::string big(std::uint64_t number, std::size_t size) {
  const std::string bytes = little(number, size);
  return {bytes.rbegin(), bytes.rend()};
}

/// Takes pairs of hexadecimal digits, with any blanks between the pairs.
inline std::string hex(std::string_view digits) {
  std::string bytes;
  for (std::size_t at = 0; at < digits.size(); ++at)
    if (digits[at] != ' ') bytes += static_cast<char>(std::stoi(std::string(digits.substr(at++, 2)), nullptr, 16));
  return bytes;
}

/// Puts one byte for the length in front.
inline std::string with_length(const std::string& text) { return little(text.size(), 1) + text; }

inline std::string deflated(const std::string& plain) {
  uLongf size = compressBound(static_cast<uLong>(plain.size()));
  std::string packed(size, '\0');
  REQUIRE(compress(reinterpret_cast<Bytef*>(packed.data()), &size, reinterpret_cast<const Bytef*>(plain.data()),
                   static_cast<uLong>(plain.size())) == Z_OK);
  return packed.substr(0, size);
}

/// Compresses as MariaDB does: the first byte says that the length has four bytes.
inline std::string mariadb_compressed(const std::string& plain) {
  return hex("84") + big(plain.size(), 4) + deflated(plain);
}

/// Returns the text of the StorageError `corrupt` that the call throws, or `accepted`.
inline std::string refusal(const std::function<void()>& call) {
  try {
    call();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::corrupt) throw;
    return error.what();
  }
  return "accepted";
}

}  // namespace waybill::test::formats
