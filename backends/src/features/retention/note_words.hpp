#pragma once
// Writes and reads the notes in which maintenance keeps its state between passes. A note is a sequence of
// words, each followed by a space. A word is a decimal number, or a byte string in hexadecimal.

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

namespace waybill::backends {

/// The number of rows that maintenance reads with one statement.
inline constexpr std::int64_t kMaintenancePageRows = 1000;
/// A table with fewer rows is read whole in each pass, which is cheaper than keeping a note about it.
inline constexpr std::int64_t kMinRowsForNote = 5000;

inline void append_number_word(std::string& note, std::int64_t number) {
  note.append(std::to_string(number)).push_back(' ');
}

inline void append_hex_word(std::string& note, std::string_view bytes) {
  for (const char byte : bytes)
    for (const unsigned shift : {4U, 0U}) note += "0123456789abcdef"[(static_cast<unsigned char>(byte) >> shift) & 15U];
  note += ' ';
}

/// Reads the words of an entry in order. The entry's text must outlive the reader. After a malformed word, has_more()
/// and is_valid() return false, so a caller can read a whole record and check once.
class NoteReader {
 public:
  explicit NoteReader(std::string_view note) : rest_(note) {}

  [[nodiscard]] bool has_more() const { return is_valid_ && !rest_.empty(); }
  [[nodiscard]] bool is_valid() const { return is_valid_; }
  [[nodiscard]] std::int64_t number() { return parse_integer(word(), 10); }
  [[nodiscard]] std::string bytes() {
    std::string bytes;
    for (std::string_view hex = word(); hex.size() >= 2; hex.remove_prefix(2))
      bytes += static_cast<char>(parse_integer(hex.substr(0, 2), 16));
    return bytes;
  }

 private:
  std::string_view word() {
    const std::string_view word = rest_.substr(0, rest_.find(' '));
    is_valid_ = is_valid_ && word.size() < rest_.size();
    if (is_valid_) rest_.remove_prefix(word.size() + 1);
    return word;
  }
  std::int64_t parse_integer(std::string_view digits, int base) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number, base);
    is_valid_ = is_valid_ && error == std::errc{} && end == digits.data() + digits.size();
    return number;
  }

  std::string_view rest_;
  bool is_valid_{true};
};

}  // namespace waybill::backends
