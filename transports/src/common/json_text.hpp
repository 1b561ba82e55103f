#pragma once
// These helpers work on JSON as text. Values are passed on as written, so no number is rounded and no text re-encoded.

#include <string>
#include <string_view>

#include "core/internal/text.hpp"

namespace waybill::transports {

/// Names with more parts, and sections within more others, are refused.
inline constexpr std::size_t kMaxNestingDepth = 16;

/// Returns the text as it stands between the quotes of a JSON string.
[[nodiscard]] inline std::string json_escaped(std::string_view text) {
  std::string escaped;
  escaped.reserve(text.size());
  for (const char c : text) {
    if (c == '"' || c == '\\') escaped += '\\';
    if (const auto byte = static_cast<unsigned char>(c); byte < ' ')
      escaped.append(byte < 16 ? "\\u000" : "\\u001").push_back("0123456789abcdef"[byte % 16]);
    else
      escaped += c;
  }
  return escaped;
}

[[nodiscard]] inline std::string json_literal(std::string_view text) { return '"' + json_escaped(text) + '"'; }

/// Follows JSON text character by character, to tell what stands within a string.
class JsonStringState {
 public:
  void feed(char c) {
    if (escape_characters_left_ > 0)
      escape_characters_left_ = c == 'u' ? 4 : escape_characters_left_ - 1;
    else if (c == '"')
      is_in_string_ = !is_in_string_;
    else if (c == '\\' && is_in_string_)
      escape_characters_left_ = 1;
  }
  [[nodiscard]] bool is_in_string() const noexcept { return is_in_string_; }
  [[nodiscard]] bool within_escape() const noexcept { return escape_characters_left_ > 0; }

 private:
  bool is_in_string_{false};
  int escape_characters_left_{0};  ///< The number of characters that the current escape still lacks.
};

}  // namespace waybill::transports
