#pragma once
// Reads the fields of a binary message, and never beyond its end.

#include <cstdint>
#include <string>
#include <string_view>

#include "waybill/error.hpp"

namespace waybill::logs {

[[noreturn]] inline void throw_corrupt_log_message(const std::string& what) {
  throw StorageError(ErrorCode::corrupt, "the log can't be read: " + what);
}

/// All methods throw StorageError `corrupt` when too few bytes are left.
class ByteReader {
 public:
  explicit ByteReader(std::string_view bytes) : rest_(bytes) {}

  [[nodiscard]] bool empty() const noexcept { return rest_.empty(); }
  [[nodiscard]] std::string_view rest() const noexcept { return rest_; }

  std::string_view bytes(std::uint64_t count) {
    if (count > rest_.size()) throw_corrupt_log_message("a message ends too early");
    const std::string_view part = rest_.substr(0, static_cast<std::size_t>(count));
    rest_.remove_prefix(part.size());
    return part;
  }
  std::uint8_t byte() { return static_cast<std::uint8_t>(bytes(1).front()); }
  /// Each of the next two reads an unsigned number of up to 8 bytes.
  std::uint64_t big_endian(std::size_t size) {
    std::uint64_t number = 0;
    for (const char c : bytes(size)) number = number << 8U | static_cast<std::uint8_t>(c);
    return number;
  }
  std::uint64_t little_endian(std::size_t size) {
    const std::string_view part = bytes(size);
    std::uint64_t number = 0;
    for (auto c = part.rbegin(); c != part.rend(); ++c) number = number << 8U | static_cast<std::uint8_t>(*c);
    return number;
  }
  std::string_view until_nul() {
    const std::string_view text = bytes(rest_.find('\0'));
    byte();
    return text;
  }

 private:
  std::string_view rest_;
};

inline void append_little_endian(std::string& bytes, std::uint64_t number, std::size_t size) {
  for (; size > 0; --size, number >>= 8U) bytes += static_cast<char>(number & 0xFFU);
}

}  // namespace waybill::logs
