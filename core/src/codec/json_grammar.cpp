// This file checks JSON by RFC 8259's grammar, as the tables do: it allows numbers of any size and escapes for half a
// surrogate pair. Both JSON libraries refuse those because they need each value, but a payload is only passed on.

#include "ascii.hpp"
#include "codec/quick_json.hpp"
#include "utf8.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::string_view kEscapeLetters = "\"\\/bfnrt";
constexpr std::string_view kEscapedCharacters = "\"\\/\b\f\n\r\t";

/// Returns the value of the \uXXXX escape with which the text begins, if it does.
std::optional<unsigned> code_unit(std::string_view text) {
  if (text.size() < 6 || !text.starts_with("\\u")) return std::nullopt;
  return detail::parse_number<unsigned>(text.substr(2, 4), 16);
}

void put_code_point(std::string& text, unsigned point) {
  unsigned more = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
  text += static_cast<char>((more == 0 ? 0 : 0xFF80U >> more) | point >> (6 * more));
  while (more-- > 0) text += static_cast<char>(0x80U | ((point >> (6 * more)) & 0x3FU));
}

/// Checks one text without recursion. Each step returns false when it has found a fault.
class JsonGrammarChecker {
 public:
  JsonGrammarChecker(std::string_view text, std::size_t deepest) : text_(text), max_depth_(deepest) {}

  [[nodiscard]] std::optional<std::string> fault() {
    while (value() && read_after_value())
      if (closing_brackets_.empty()) return std::nullopt;
    return "not valid JSON at byte " + std::to_string(position_ + 1) + ": " + error_text_;
  }

 private:
  [[nodiscard]] char next() const { return position_ < text_.size() ? text_[position_] : '\0'; }
  bool skip(char wanted) {
    if (next() != wanted) return false;
    ++position_;
    return true;
  }
  void skip_whitespace() {
    while (is_json_blank(next())) ++position_;
  }
  bool fail_with(std::string_view cause) {
    const std::string_view two = text_.substr(position_, 2);
    if (two == "//" || two == "/*" || two == "# ") cause = "a comment, which JSON does not have; remove it";
    error_text_ = position_ == text_.size() ? "it ends too early" : next() == '\0' ? "a NUL byte" : cause;
    return false;
  }

  /// Reads to the end of the first scalar, or of the first empty array or object.
  bool value() {
    for (skip_whitespace(); next() == '[' || next() == '{'; skip_whitespace()) {
      if (closing_brackets_.size() == max_depth_)
        return fail_with("deeper than " + std::to_string(kMaxJsonDepth) + " levels");
      const char closer = text_[position_++] == '[' ? ']' : '}';
      skip_whitespace();
      if (skip(closer)) return true;
      closing_brackets_ += closer;
      if (closer == '}' && !key()) return false;
    }
    if (skip('"')) return rest_of_string();
    if (skip('-') || is_digit(next())) return number();
    for (const std::string_view word : {"true", "false", "null"}) {
      if (!text_.substr(position_).starts_with(word)) continue;
      position_ += word.size();
      return true;
    }
    return fail_with(next() == 'N' || next() == 'I' ? "a value is expected; NaN and Infinity are not JSON"
                                                    : "a value is expected");
  }

  /// Reads to the next value or to the end of the text.
  bool read_after_value() {
    for (skip_whitespace(); !closing_brackets_.empty() && skip(closing_brackets_.back()); skip_whitespace())
      closing_brackets_.pop_back();
    if (closing_brackets_.empty()) return position_ == text_.size() || fail_with("there is more text after the value");
    if (!skip(',')) return fail_with("a comma or the closing bracket is expected");
    skip_whitespace();
    if (next() == closing_brackets_.back()) return fail_with("a comma stands before the closing bracket; remove it");
    return closing_brackets_.back() == ']' || key();
  }

  bool key() {
    skip_whitespace();
    if (!skip('"')) return fail_with("a key in double quotes is expected");
    if (!rest_of_string()) return false;
    skip_whitespace();
    return skip(':') || fail_with("a colon is expected");
  }

  bool rest_of_string() {
    while (!skip('"')) {
      if (static_cast<unsigned char>(next()) < ' ') return fail_with("a control character that is not escaped");
      if (skip('\\') && kEscapeLetters.find(next()) == std::string_view::npos &&
          !code_unit(text_.substr(position_ - 1)))
        return fail_with("an escape that JSON does not have");
      const std::size_t bytes = utf8::character_at(text_, position_);
      if (bytes == 0) return fail_with("bytes that are not UTF-8");
      position_ += bytes;
    }
    return true;
  }

  bool digits() {
    if (!is_digit(next())) return fail_with("a digit is expected");
    while (is_digit(next())) ++position_;
    return true;
  }

  bool number() {
    if (!skip('0') && !digits()) return false;
    if (skip('.') && !digits()) return false;
    if (!skip('e') && !skip('E')) return true;
    if (!skip('+')) skip('-');
    return digits();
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
  const bool is_plainly_valid = text.find('\0') == std::string_view::npos && parses_quickly(text);
  return is_plainly_valid ? std::nullopt : JsonGrammarChecker(text, deepest).fault();
}

std::string json_unquote(std::string_view literal) {
  std::string_view left = literal.substr(1, literal.size() - 2);
  std::string text;
  for (std::size_t escape = left.find('\\'); escape != std::string_view::npos; escape = left.find('\\')) {
    text += left.substr(0, escape);
    left.remove_prefix(escape);
    const std::optional<unsigned> unit = code_unit(left);
    if (!unit) {
      text += kEscapedCharacters[kEscapeLetters.find(left[1])];
      left.remove_prefix(2);
      continue;
    }
    const unsigned low = code_unit(left.substr(6)).value_or(0);
    const bool is_pair = (*unit & 0xFC00U) == 0xD800 && (low & 0xFC00U) == 0xDC00;
    put_code_point(text, is_pair ? 0x10000 + ((*unit & 0x3FFU) << 10U) + (low & 0x3FFU) : *unit);
    left.remove_prefix(is_pair ? 12 : 6);
  }
  text += left;
  return text;
}

}  // namespace waybill
