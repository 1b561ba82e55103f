#pragma once
// Small string helpers for building SQL and messages: splitting, joining, replacing placeholders, and hexadecimal.

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// Returns the parts of `text` between the separators.
[[nodiscard]] inline std::vector<std::string> split_at(std::string_view text, std::string_view separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(separator), text.size());
    parts.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + separator.size(), text.size()));
  }
  return parts;
}

[[nodiscard]] inline std::vector<std::string> split_comma_list(std::string_view list) { return split_at(list, ", "); }

[[nodiscard]] inline std::string list_of(const std::vector<std::string>& names, const char* separator = ", ") {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : separator) + name;
  return text;
}

using PlaceholderValues = std::map<std::string, std::string, std::less<>>;

/// Replaces each `{name}` by its value in `names`. Unknown placeholders are kept, for a later step to replace.
[[nodiscard]] inline std::string expand_placeholders(std::string_view text, const PlaceholderValues& names) {
  std::string result;
  std::size_t at = 0;
  for (std::size_t open = text.find('{'); open != std::string_view::npos; open = text.find('{', at)) {
    const std::size_t close = text.find('}', open) + 1;
    const auto name = names.find(text.substr(open + 1, close - open - 2));
    result.append(text.substr(at, open - at));
    result += name != names.end() ? name->second : std::string(text.substr(open, close - open));
    at = close;
  }
  return result.append(text.substr(at));
}

/// Returns two lower-case hexadecimal digits for each byte.
[[nodiscard]] inline std::string hex_digits_of(std::string_view bytes) {
  std::string digits;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    digits += {"0123456789abcdef"[byte >> 4U], "0123456789abcdef"[byte & 15U]};
  }
  return digits;
}

/// Returns a UUID's 16 bytes in their usual form, with dashes.
[[nodiscard]] inline std::string uuid_text(std::string_view bytes) {
  std::string text = hex_digits_of(bytes);
  for (const std::size_t at : {20U, 16U, 12U, 8U})
    if (at < text.size()) text.insert(at, 1, '-');
  return text;
}

}  // namespace waybill::backends
