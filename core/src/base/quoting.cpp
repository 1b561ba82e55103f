// Escapes arbitrary text for the place where it is shown or used: a line of a terminal or log, JSON output, a shell
// command, or a URL.

#include "core/internal/quoting.hpp"

#include <algorithm>
#include <utility>

#include "base/ascii.hpp"
#include "base/utf8.hpp"

namespace waybill {
namespace {

/// Each pair is an inclusive range. The joiners U+200C and U+200D are not listed, as scripts and emoji need them.
constexpr std::array<std::pair<char32_t, char32_t>, 8> kUnprintableCodePointRanges{{
    {0x0000, 0x001F},  // C0
    {0x007F, 0x009F},  // DEL, and C1, which some terminals obey as well
    {0x061C, 0x061C},  // Arabic letter mark
    {0x200B, 0x200B},  // zero-width space
    {0x200E, 0x200F},  // left-to-right and right-to-left marks
    {0x2028, 0x202E},  // line and paragraph separators, embeddings, overrides
    {0x2060, 0x206F},  // invisible operators, isolates
    {0xFEFF, 0xFEFF},  // byte-order mark
}};

char32_t code_point_of(std::string_view character) {
  char32_t code = static_cast<unsigned char>(character.front());
  if (character.size() > 1) code &= 0x7FU >> character.size();
  for (const char c : character.substr(1)) code = code << 6U | (static_cast<unsigned char>(c) & 0x3FU);
  return code;
}

/// `write(code, out)` appends what stands for an unprintable character; a stray byte has the code U+FFFD.
std::string replace_unprintable(std::string_view text, void (*write)(char32_t, std::string&)) {
  std::string out;
  out.reserve(text.size());
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view character = text.substr(at, utf8::character_at(text, at));
    const char32_t code = character.empty() ? U'\uFFFD' : code_point_of(character);
    const auto holds = [code](const auto& range) { return code >= range.first && code <= range.second; };
    if (character.empty() || std::any_of(kUnprintableCodePointRanges.begin(), kUnprintableCodePointRanges.end(), holds))
      write(code, out);
    else
      out += character;
    at += std::max<std::size_t>(character.size(), 1);
  }
  return out;
}

char upper_hex_digit(unsigned value) { return "0123456789ABCDEF"[value & 15U]; }

bool is_plain_in_shell(char c) { return is_alnum(c) || std::string_view("_-+.,:/@").find(c) != std::string_view::npos; }

/// Returns a shell word such as "$(printf -- 'a\011b')", in which all special bytes are octal escapes. It uses printf
/// because dash has no $'…'. Only final line feeds need that form, since $(…) drops them.
std::string quote_with_printf_escapes(std::string_view text) {
  const std::size_t end = text.find_last_not_of('\n') + 1;
  std::string word = "\"$(printf -- '";
  for (const char c : text.substr(0, end)) {
    if (is_plain_in_shell(c)) {
      word += c;
      continue;
    }
    const unsigned byte = static_cast<unsigned char>(c);
    word += '\\';
    for (const unsigned shift : {6U, 3U, 0U}) word += static_cast<char>('0' + (byte >> shift & 7U));
  }
  word += "')\"";
  for (std::size_t at = end; at < text.size(); ++at) word += "$'\\n'";
  return word;
}

}  // namespace

std::string printable_line(std::string_view text) {
  return replace_unprintable(text, [](char32_t, std::string& out) { out += '?'; });
}

std::string_view whole_characters(std::string_view piece) {
  constexpr std::size_t kMostLeft = 3;  // bytes of a character that was cut
  const auto continues = [](char c) { return (static_cast<unsigned char>(c) & 0xC0U) == 0x80; };
  for (std::size_t count = 0; count < kMostLeft && !piece.empty() && continues(piece.front()); ++count)
    piece.remove_prefix(1);
  for (std::size_t count = 1; count <= std::min(kMostLeft, piece.size()); ++count) {
    const std::size_t at = piece.size() - count;
    if (!continues(piece[at])) return utf8::character_at(piece, at) == 0 ? piece.substr(0, at) : piece;
  }
  return piece;
}

std::string printable_json(std::string_view json) {
  return replace_unprintable(json, [](char32_t code, std::string& out) {
    if (code == U'\n' || code == U'\r' || code == U'\t') {  // JSON has them between values only
      out += static_cast<char>(code);
      return;
    }
    out += "\\u";
    for (const unsigned shift : {12U, 8U, 4U, 0U}) out += upper_hex_digit(code >> shift);
  });
}

std::string shell_word(std::string_view text) {
  if (!text.empty() && std::all_of(text.begin(), text.end(), is_plain_in_shell)) return std::string{text};
  if (text.find('`') != std::string_view::npos || printable_line(text) != text) return quote_with_printf_escapes(text);
  std::string word = "'";
  for (const char c : text) word += c == '\'' ? std::string_view{"'\\''"} : std::string_view{&c, 1};
  return word + "'";
}

std::string shell_operand(std::string_view text) { return (text.starts_with('-') ? "-- " : "") + shell_word(text); }

void percent_encode(std::string_view text, const PlainCharacters& plain, std::string& out) {
  for (const char c : text) {
    if (plain.has(c)) {
      out += c;
      continue;
    }
    const unsigned byte = static_cast<unsigned char>(c);
    out += '%';
    out += upper_hex_digit(byte >> 4U);
    out += upper_hex_digit(byte);
  }
}

}  // namespace waybill
