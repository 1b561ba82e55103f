#pragma once
// Decodes the value of a CloudEvents `ce-` header. This header is internal to Waybill and not meant for users.

#include "waybill/url.hpp"

namespace waybill::detail {

/// Undoes the escapes of CloudEvents' HTTP binding (3.1.3.2): a quoted string first, then %XX. Returns nullopt for a %
/// that begins no %XX.
[[nodiscard]] inline std::optional<std::string> attribute_of_header(std::string_view header) {
  std::string unquoted;
  const bool is_quoted = header.size() > 1 && header.front() == '"' && header.back() == '"';
  if (is_quoted) header = header.substr(1, header.size() - 2);
  for (std::size_t at = 0; at < header.size(); ++at) {
    if (is_quoted && header[at] == '\\' && at + 1 < header.size()) ++at;
    unquoted += header[at];
  }
  return percent_decode(unquoted);
}

}  // namespace waybill::detail
