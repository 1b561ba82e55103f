#pragma once
// Splits and joins lists in texts.

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::backends {

/// The parts between the separators.
[[nodiscard]] inline std::vector<std::string> split_at(std::string_view text, std::string_view separator) {
  std::vector<std::string> parts;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(separator), text.size());
    parts.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + separator.size(), text.size()));
  }
  return parts;
}

[[nodiscard]] inline std::vector<std::string> words_of(std::string_view list) { return split_at(list, ", "); }

[[nodiscard]] inline std::string list_of(const std::vector<std::string>& names, const char* separator = ", ") {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : separator) + name;
  return text;
}

}  // namespace waybill::backends
