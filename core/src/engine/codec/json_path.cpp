// Parses paths into a JSON document, which consist of member names and array indexes, and finds the text of the value
// at such a path.

#include <algorithm>
#include <cstdint>

#include "base/ascii.hpp"
#include "core/internal/table_mapping.hpp"
#include "core/internal/text.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill::detail {
namespace {

constexpr std::size_t kMaxArrayIndexDigits = 6;

/// Removes the first step, such as `.name`, `."a.b"` or `[0]`, from `text` and returns it. Returns nullopt if it is
/// malformed or has a wildcard.
std::optional<JsonStep> consume_path_step(std::string_view& text) {
  const bool is_index = text.starts_with('[');
  const bool is_quoted = text.starts_with(".\"");
  if (!is_index && !text.starts_with('.')) return std::nullopt;
  text.remove_prefix(is_quoted ? 2 : 1);
  const std::size_t end = text.find_first_of(is_index ? "]" : is_quoted ? "\"" : ".[");
  const bool is_enclosed = is_index || is_quoted;
  if (is_enclosed && end == std::string_view::npos) return std::nullopt;
  const std::string_view name = text.substr(0, end);
  text.remove_prefix(name.size() + (is_enclosed ? 1 : 0));
  const bool is_valid = is_index ? name.size() <= kMaxArrayIndexDigits && is_digits(name)
                                 : name.find_first_of(is_quoted ? "*" : "* ]") == std::string_view::npos;
  return is_valid && !name.empty() ? std::optional(JsonStep{std::string(name), is_index}) : std::nullopt;
}

/// `json` is valid and has no blanks around it. Of two members with one name, the last counts.
std::optional<std::string_view> child_json_at(std::string_view json, const JsonStep& step) {
  if (step.is_index) {
    if (!json.starts_with('[')) return std::nullopt;
    const std::vector<std::string_view> elements = split_array(json, SIZE_MAX);
    const std::size_t place = std::stoul(step.name);
    return place < elements.size() ? std::optional(trim(elements[place])) : std::nullopt;
  }
  std::optional<std::string_view> found;
  for (const auto& [name, value] : json_fields(json, SIZE_MAX))
    if (name == step.name) found = value;
  return found;
}

}  // namespace

// Parses a path such as `$.lines[0].id`. Paths are also put into SQL texts, so characters that are special there are
// refused.
std::optional<JsonPath> parse_json_path(std::string_view text) {
  const auto is_control = [](unsigned char c) { return c < ' '; };
  if (text.size() < 2 || !text.starts_with('$') || !utf8_length(text) ||
      text.find_first_of("'\\`{}?") != std::string_view::npos || std::any_of(text.begin(), text.end(), is_control))
    return std::nullopt;
  JsonPath path;
  for (text.remove_prefix(1); !text.empty();) {
    std::optional<JsonStep> step = consume_path_step(text);
    if (!step || step->name.find('"') != std::string::npos) return std::nullopt;
    path.push_back(std::move(*step));
  }
  return path;
}

std::vector<JsonPath> parse_json_paths(std::string_view text) {
  constexpr std::string_view kOr = " or ";
  if (std::optional<JsonPath> only = parse_json_path(text)) return {std::move(*only)};
  std::vector<JsonPath> paths;
  for (;;) {
    const std::size_t end = text.find(kOr);
    std::optional<JsonPath> path = parse_json_path(text.substr(0, end));
    if (!path) return {};
    paths.push_back(std::move(*path));
    if (end == std::string_view::npos) return paths;
    text.remove_prefix(end + kOr.size());
  }
}

std::optional<std::string_view> json_at(std::string_view json, const JsonPath& path) {
  if (json_fault(json)) return std::nullopt;
  std::optional<std::string_view> value = trim(json);
  for (const JsonStep& step : path)
    if (value) value = child_json_at(*value, step);
  return value;
}

}  // namespace waybill::detail
