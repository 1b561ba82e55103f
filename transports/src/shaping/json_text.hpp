#pragma once
// These helpers work on JSON as text. Values are passed on as written, so no number is rounded and no text re-encoded.

#include <string>
#include <string_view>

#include "waybill/detail/text.hpp"

namespace waybill::transports {

/// Names with more parts, and sections within more others, are refused.
inline constexpr std::size_t kDeepestShape = 16;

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
  void take(char c) {
    if (escape_ > 0)
      escape_ = c == 'u' ? 4 : escape_ - 1;
    else if (c == '"')
      inside_ = !inside_;
    else if (c == '\\' && inside_)
      escape_ = 1;
  }
  [[nodiscard]] bool inside() const noexcept { return inside_; }
  [[nodiscard]] bool within_escape() const noexcept { return escape_ > 0; }

 private:
  bool inside_{false};
  int escape_{0};  ///< The number of characters that the current escape still lacks.
};

}  // namespace waybill::transports
