#pragma once
// Checks header names, URL paths and content types by the rules of HTTP. The brokers' headers follow the same rules.

#include <algorithm>
#include <charconv>
#include <string>
#include <string_view>

#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {

/// The set has all printable ASCII but blank, quote and percent sign (CloudEvents' HTTP binding, 3.1.3.2).
inline constexpr PlainCharacters kInHeader("!#$&'()*+,/:;<=>?@[\\]^`{|}");

/// The check follows RFC 9110, section 5.1.
[[nodiscard]] inline bool is_header_name(std::string_view name) {
  static constexpr PlainCharacters kInName("!#$%&'*+^`|");
  return !name.empty() && std::all_of(name.begin(), name.end(), [](char c) { return kInName.has(c); });
}

/// Returns true if some server would find a segment `..` in the path. Each proxy may decode escapes once more, some
/// servers take `\` for `/`, and some ignore what follows a `;`.
[[nodiscard]] inline bool path_climbs(std::string_view path) {
  std::string plain;
  for (const char c : path) {
    plain += c;
    for (unsigned char byte = 0; plain.size() >= 3 && plain[plain.size() - 3] == '%';) {
      const char* end = plain.data() + plain.size();
      if (std::from_chars(end - 2, end, byte, 16).ptr != end) break;
      plain.resize(plain.size() - 2);
      plain.back() = static_cast<char>(byte);
    }
  }
  std::replace_if(
      plain.begin(), plain.end(), [](char c) { return c == '\\' || c == ';'; }, '/');
  return (plain + '/').find("/../") != std::string::npos;
}

enum class BodyType { json, form, markup, text };

/// Reads the option `content_type`; an empty one means JSON. Throws ConfigError for a media type whose escaping is
/// unknown, and for text that no header can hold.
[[nodiscard]] inline BodyType body_type_of(const std::string& content_type) {
  std::string type = content_type.substr(0, content_type.find_first_of("; "));
  for (char& c : type) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  if (std::all_of(content_type.begin(), content_type.end(), [](char c) { return c >= ' ' && c <= '~'; })) {
    if (content_type.empty() || type == "application/json" || type.ends_with("+json")) return BodyType::json;
    if (type == "application/x-www-form-urlencoded") return BodyType::form;
    if (type.ends_with("/xml") || type.ends_with("+xml") || type == "text/html") return BodyType::markup;
    if (type == "text/plain") return BodyType::text;
  }
  throw ConfigError(
      "content_type: write application/json, application/x-www-form-urlencoded, application/xml, text/html, "
      "text/plain, or a type that ends in +json or +xml");
}

}  // namespace waybill::transports
