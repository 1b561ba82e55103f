#pragma once
// Quoting and escaping: one function for each place where foreign text is written, so that it stays text there.
// All take any bytes and are thread-safe.

#include <array>
#include <string>
#include <string_view>

namespace waybill {

/// For a terminal or a log: one line of valid UTF-8. Control characters, line separators, marks that are invisible or
/// turn the direction of writing, and bytes that are no UTF-8 become '?'.
[[nodiscard]] std::string printable_line(std::string_view text);

/// A piece that was cut out of UTF-8 text, without the parts of characters that the cuts have left at its ends.
[[nodiscard]] std::string_view whole_characters(std::string_view piece);

/// JSON text of the same meaning, with \uXXXX for those of the above characters that JSON lets stand in a string.
[[nodiscard]] std::string printable_json(std::string_view json);

/// One word of a POSIX shell that stands for just this text, quoted only if it must be. The word is a printable line
/// without backticks, so a message may put a command between them. A line feed at the text's end is written $'\n',
/// which shells older than POSIX.1-2024 (dash, but not bash) take for other text. No argument can hold a NUL.
[[nodiscard]] std::string shell_word(std::string_view text);

/// As shell_word(), for the last argument of a command: with `-- ` in front where it could be taken for an option.
[[nodiscard]] std::string shell_operand(std::string_view text);

/// Characters that are left as they are: the letters, digits and -._~ of RFC 3986, and others.
class PlainCharacters {
 public:
  constexpr explicit PlainCharacters(std::string_view others) {
    for (char c = 'a'; c <= 'z'; ++c) set(c, true);
    for (char c = 'A'; c <= 'Z'; ++c) set(c, true);
    for (char c = '0'; c <= '9'; ++c) set(c, true);
    for (const char c : std::string_view("-._~")) set(c, true);
    for (const char c : others) set(c, true);
  }
  /// Every byte but control characters, the percent sign and `special`.
  [[nodiscard]] static constexpr PlainCharacters all_but(std::string_view special) {
    PlainCharacters all("");
    for (unsigned byte = ' '; byte < all.plain_.size(); ++byte) all.plain_[byte] = byte != 0x7F && byte != '%';
    for (const char c : special) all.set(c, false);
    return all;
  }
  [[nodiscard]] constexpr bool has(char c) const noexcept { return plain_[static_cast<unsigned char>(c)]; }

 private:
  constexpr void set(char c, bool plain) { plain_[static_cast<unsigned char>(c)] = plain; }
  std::array<bool, 256> plain_{};
};

/// For an address or a header: appends the text, with %XX for what is not plain.
void percent_encode(std::string_view text, const PlainCharacters& plain, std::string& out);

}  // namespace waybill
