// This file checks JSON by RFC 8259's grammar, as the tables do: it allows numbers of any size and escapes for half a
// surrogate pair. Both JSON libraries refuse those because they need each value, but a payload is only passed on.

#include "base/ascii.hpp"
#include "base/utf8.hpp"
#include "core/internal/text.hpp"
#include "engine/codec/quick_json.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::string_view kEscapeLetters = "\"\\/bfnrt";
constexpr std::string_view kEscapedCharacters = "\"\\/\b\f\n\r\t";

/// Returns the value of the \uXXXX escape with which the text begins, if it does.
std::optional<unsigned> parse_unicode_escape(std::string_view text) {
  if (text.size() < 6 || !text.starts_with("\\u")) return std::nullopt;
  return detail::parse_number<unsigned>(text.substr(2, 4), 16);
}

void append_code_point_as_utf8(std::string& text, unsigned point) {
  unsigned more = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
  text += static_cast<char>((more == 0 ? 0 : 0xFF80U >> more) | point >> (6 * more));
  while (more-- > 0) text += static_cast<char>(0x80U | ((point >> (6 * more)) & 0x3FU));
}

/// Checks one text without recursion. Each step returns false when it has found a fault.
class JsonGrammarChecker {
 public:
  JsonGrammarChecker(std::string_view text, std::size_t deepest) : text_(text), max_depth_(deepest) {}

  [[nodiscard]] std::optional<std::string> find_syntax_error() {
    while (read_value() && read_after_value())
      if (closing_brackets_.empty()) return std::nullopt;
    return "not valid JSON at byte " + std::to_string(position_ + 1) + ": " + error_text_;
  }

 private:
  [[nodiscard]] char peek() const { return position_ < text_.size() ? text_[position_] : '\0'; }
  bool consume_if(char wanted) {
    if (peek() != wanted) return false;
    ++position_;
    return true;
  }
  void skip_whitespace() {
    while (is_json_blank(peek())) ++position_;
  }
  bool fail_with(std::string_view cause) {
    const std::string_view two = text_.substr(position_, 2);
    if (two == "//" || two == "/*" || two == "# ") cause = "a comment, which JSON does not have; remove it";
    error_text_ = position_ == text_.size() ? "it ends too early" : peek() == '\0' ? "a NUL byte" : cause;
    return false;
  }

  /// Reads to the end of the first scalar, or of the first empty array or object.
  bool read_value() {
    for (skip_whitespace(); peek() == '[' || peek() == '{'; skip_whitespace()) {
      if (closing_brackets_.size() == max_depth_)
        return fail_with("deeper than " + std::to_string(kMaxJsonDepth) + " levels");
      const char closer = text_[position_++] == '[' ? ']' : '}';
      skip_whitespace();
      if (consume_if(closer)) return true;
      closing_brackets_ += closer;
      if (closer == '}' && !read_key()) return false;
    }
    if (consume_if('"')) return read_rest_of_string();
    if (consume_if('-') || is_digit(peek())) return read_number();
    for (const std::string_view word : {"true", "false", "null"}) {
      if (!text_.substr(position_).starts_with(word)) continue;
      position_ += word.size();
      return true;
    }
    return fail_with(peek() == 'N' || peek() == 'I' ? "a value is expected; NaN and Infinity are not JSON"
                                                    : "a value is expected");
  }

  /// Reads to the next value or to the end of the text.
  bool read_after_value() {
    for (skip_whitespace(); !closing_brackets_.empty() && consume_if(closing_brackets_.back()); skip_whitespace())
      closing_brackets_.pop_back();
    if (closing_brackets_.empty()) return position_ == text_.size() || fail_with("there is more text after the value");
    if (!consume_if(',')) return fail_with("a comma or the closing bracket is expected");
    skip_whitespace();
    if (peek() == closing_brackets_.back()) return fail_with("a comma stands before the closing bracket; remove it");
    return closing_brackets_.back() == ']' || read_key();
  }

  bool read_key() {
    skip_whitespace();
    if (!consume_if('"')) return fail_with("a key in double quotes is expected");
    if (!read_rest_of_string()) return false;
    skip_whitespace();
    return consume_if(':') || fail_with("a colon is expected");
  }

  bool read_rest_of_string() {
    while (!consume_if('"')) {
      if (static_cast<unsigned char>(peek()) < ' ') return fail_with("a control character that is not escaped");
      if (consume_if('\\') && kEscapeLetters.find(peek()) == std::string_view::npos &&
          !parse_unicode_escape(text_.substr(position_ - 1)))
        return fail_with("an escape that JSON does not have");
      const std::size_t bytes = utf8::character_at(text_, position_);
      if (bytes == 0) return fail_with("bytes that are not UTF-8");
      position_ += bytes;
    }
    return true;
  }

  bool read_digits() {
    if (!is_digit(peek())) return fail_with("a digit is expected");
    while (is_digit(peek())) ++position_;
    return true;
  }

  bool read_number() {
    if (!consume_if('0') && !read_digits()) return false;
    if (consume_if('.') && !read_digits()) return false;
    if (!consume_if('e') && !consume_if('E')) return true;
    if (!consume_if('+')) consume_if('-');
    return read_digits();
  }

  std::string_view text_;
  std::size_t max_depth_;
  std::size_t position_{0};
  std::string closing_brackets_;  ///< The string holds the closing bracket of each open array and object.
  std::string error_text_;
};

}  // namespace

std::optional<std::string> json_fault(std::string_view text, std::size_t deepest) {
  if (text.starts_with("\xEF\xBB\xBF")) return "not valid JSON: it starts with a byte-order mark; remove it";
  const bool is_plainly_valid = text.find('\0') == std::string_view::npos && is_accepted_by_simdjson(text);
  return is_plainly_valid ? std::nullopt : JsonGrammarChecker(text, deepest).find_syntax_error();
}

std::string json_unquote(std::string_view literal) {
  std::string_view left = literal.substr(1, literal.size() - 2);
  std::string text;
  for (std::size_t escape = left.find('\\'); escape != std::string_view::npos; escape = left.find('\\')) {
    text += left.substr(0, escape);
    left.remove_prefix(escape);
    const std::optional<unsigned> unit = parse_unicode_escape(left);
    if (!unit) {
      text += kEscapedCharacters[kEscapeLetters.find(left[1])];
      left.remove_prefix(2);
      continue;
    }
    const unsigned low = parse_unicode_escape(left.substr(6)).value_or(0);
    const bool is_pair = (*unit & 0xFC00U) == 0xD800 && (low & 0xFC00U) == 0xDC00;
    append_code_point_as_utf8(text, is_pair ? 0x10000 + ((*unit & 0x3FFU) << 10U) + (low & 0x3FFU) : *unit);
    left.remove_prefix(is_pair ? 12 : 6);
  }
  text += left;
  return text;
}

}  // namespace waybill
