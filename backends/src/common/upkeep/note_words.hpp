#pragma once
// The format of maintenance's notes: numbers, and byte strings in hexadecimal, each followed by a blank.

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

namespace waybill::backends {

/// Maintenance reads so many rows with one statement.
inline constexpr std::int64_t kUpkeepPage = 1000;
/// A table with fewer rows is read whole in each pass, which is cheaper than to keep a note about it.
inline constexpr std::int64_t kLeastRowsNoted = 5000;

inline void put_number(std::string& note, std::int64_t number) { note.append(std::to_string(number)).push_back(' '); }

inline void put_bytes(std::string& note, std::string_view bytes) {
  for (const char byte : bytes)
    for (const unsigned shift : {4U, 0U}) note += "0123456789abcdef"[(static_cast<unsigned char>(byte) >> shift) & 15U];
  note += ' ';
}

/// Reads a note, which must outlive it. After the first malformed word, it is at its end and not sound.
class NoteWords {
 public:
  explicit NoteWords(std::string_view note) : rest_(note) {}

  [[nodiscard]] bool has_more() const { return is_sound_ && !rest_.empty(); }
  [[nodiscard]] bool is_sound() const { return is_sound_; }
  [[nodiscard]] std::int64_t number() { return parsed(word(), 10); }
  [[nodiscard]] std::string bytes() {
    std::string bytes;
    for (std::string_view hex = word(); hex.size() >= 2; hex.remove_prefix(2))
      bytes += static_cast<char>(parsed(hex.substr(0, 2), 16));
    return bytes;
  }

 private:
  std::string_view word() {
    const std::string_view word = rest_.substr(0, rest_.find(' '));
    is_sound_ = is_sound_ && word.size() < rest_.size();
    if (is_sound_) rest_.remove_prefix(word.size() + 1);
    return word;
  }
  std::int64_t parsed(std::string_view digits, int base) {
    std::int64_t number = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number, base);
    is_sound_ = is_sound_ && error == std::errc{} && end == digits.data() + digits.size();
    return number;
  }

  std::string_view rest_;
  bool is_sound_{true};
};

}  // namespace waybill::backends
