#pragma once
// Decodes the value of a CloudEvents `ce-` header. This header is internal to Waybill and not meant for users.

#include <string>
#include <string_view>
#include <utility>

#include "waybill/limits.hpp"
#include "waybill/url.hpp"

namespace waybill::detail {

/// Returns the bytes if they are UTF-8, and else reads them as ISO 8859-1, in which Node.js writes headers.
[[nodiscard]] inline std::string text_of_header(std::string_view bytes) {
  if (utf8_length(bytes)) return std::string{bytes};
  std::string text;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x80U) text += static_cast<char>(0xC0U | byte >> 6U);
    text += byte >= 0x80U ? static_cast<char>(byte & 0xBFU) : c;
  }
  return text;
}

/// Undoes the escapes of CloudEvents' HTTP binding (3.1.3.2): a quoted string first, then %XX. The SDKs for Go and
/// JavaScript encode nothing, so a value that can't be the result of encoding is taken whole. Returns UTF-8.
[[nodiscard]] inline std::string attribute_of_header(std::string_view header) {
  std::string whole = text_of_header(header);
  std::string_view rest = whole;
  const bool is_quoted = rest.size() > 1 && rest.front() == '"' && rest.back() == '"';
  if (is_quoted) rest = rest.substr(1, rest.size() - 2);
  std::string unquoted;
  for (std::size_t at = 0; at < rest.size(); ++at) {
    if (is_quoted && rest[at] == '\\' && at + 1 < rest.size()) ++at;
    unquoted += rest[at];
  }
  if (auto decoded = percent_decode(unquoted); decoded && utf8_length(*decoded)) return std::move(*decoded);
  return whole;
}

}  // namespace waybill::detail
