#pragma once
// These functions escape untrusted text for the place where it is written. All take any bytes and are thread-safe. This
// header is internal to Waybill and not meant for users.

#include <array>
#include <string>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Returns one line of valid UTF-8 for a terminal or a log. Control characters, line separators, marks that are
/// invisible or turn the direction of writing, and bytes that are not UTF-8 become '?'.
[[nodiscard]] std::string printable_line(std::string_view text);

/// Removes the incomplete characters at both ends of a piece that was cut out of UTF-8 text.
[[nodiscard]] std::string_view whole_characters(std::string_view piece);

/// Returns equivalent JSON in which the characters that printable_line() would replace are written as \uXXXX.
[[nodiscard]] std::string printable_json(std::string_view json);

/// Quotes the text as one word of a POSIX shell, if it needs quoting. The word is a printable line without backticks,
/// so a message may put a command between them. A line feed at the text's end is written $'\n', which shells older than
/// POSIX.1-2024 (dash, but not bash) misread. No argument can hold a NUL.
[[nodiscard]] std::string shell_word(std::string_view text);

/// Works like shell_word() for a command's last argument, and puts `-- ` in front if it could pass for an option.
[[nodiscard]] std::string shell_operand(std::string_view text);

/// Lists what percent_encode() leaves unchanged: the letters, digits and -._~ of RFC 3986, and the `others` given.
class PlainCharacters {
 public:
  constexpr explicit PlainCharacters(std::string_view others) {
    for (char c = 'a'; c <= 'z'; ++c) set(c, true);
    for (char c = 'A'; c <= 'Z'; ++c) set(c, true);
    for (char c = '0'; c <= '9'; ++c) set(c, true);
    for (const char c : std::string_view("-._~")) set(c, true);
    for (const char c : others) set(c, true);
  }
  /// Returns the set of all bytes except control characters, the percent sign and `special`.
  [[nodiscard]] static constexpr PlainCharacters all_but(std::string_view special) {
    PlainCharacters all("");
    for (unsigned byte = ' '; byte < all.is_left_unescaped_.size(); ++byte)
      all.is_left_unescaped_[byte] = byte != 0x7F && byte != '%';
    for (const char c : special) all.set(c, false);
    return all;
  }
  [[nodiscard]] constexpr bool has(char c) const noexcept { return is_left_unescaped_[static_cast<unsigned char>(c)]; }

 private:
  constexpr void set(char c, bool plain) { is_left_unescaped_[static_cast<unsigned char>(c)] = plain; }
  std::array<bool, 256> is_left_unescaped_{};
};

/// Appends the text to `out` for use in a URL or a header, with %XX for each byte that is not in `plain`.
void percent_encode(std::string_view text, const PlainCharacters& plain, std::string& out);

}  // namespace waybill
