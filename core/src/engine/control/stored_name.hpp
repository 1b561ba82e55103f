#pragma once
// Reads a route's name, or its part behind the pattern, as a note has it.

#include <nlohmann/json.hpp>

#include "core/internal/redaction.hpp"
#include "engine/store/json_note.hpp"

namespace waybill {

struct StoredName {
  std::string name;
  std::uint16_t path_hash;
};

/// Reads the member `key`, and `path_hash` beside it. Earlier releases have written the path into the name instead,
/// along with options, and a token before a broker's host.
[[nodiscard]] inline StoredName stored_name_at(const nlohmann::json& entry, const char* key) {
  const std::string text = text_at(entry, key);
  const std::string_view url = from_first_url(text);
  if (entry.contains("path_hash")) return {text, static_cast<std::uint16_t>(count_at(entry, "path_hash"))};
  const std::string front = text.substr(0, text.size() - url.size());
  if (!front.empty() && !front.ends_with('=')) return {without_secrets(text), 0};  // The URL is a program's argument.
  return {front + name_of_url(url), hash_of_path(url)};
}

}  // namespace waybill
