// Small JSON utilities: validating a text, comparing two texts by value, and splitting an array into its elements.

#include "waybill/json.hpp"

#include "core/internal/text.hpp"
#include "engine/codec/json_object.hpp"
#include "engine/codec/quick_json.hpp"
#include "waybill/limits.hpp"

namespace waybill {

bool is_valid_json(std::string_view text) {
  // The parsers skip a byte-order mark, and one takes a NUL for the end of the text.
  if (text.substr(0, 3) == "\xEF\xBB\xBF" || text.find('\0') != std::string_view::npos) return false;
  return is_accepted_by_simdjson(text) || (!json_fault(text, kMaxJsonDepth) && nlohmann::json::accept(text));
}

bool is_json_object(std::string_view text) { return detail::trim(text).starts_with('{') && is_valid_json(text); }

bool json_equal(std::string_view a, std::string_view b) {
  // Checked first, so that no foreign text can nest deeper than the comparison may recurse.
  if (!is_valid_json(a) || !is_valid_json(b)) return false;
  return nlohmann::json::parse(a) == nlohmann::json::parse(b);
}

std::vector<std::string_view> split_array(std::string_view text, std::size_t most) {
  if (!detail::trim(text).starts_with('[')) throw InvalidEvent("", "not a JSON array");
  std::vector<std::string_view> elements;
  std::size_t end = text.find('[');
  while (text[end] != ']') {
    const std::size_t begin = end + 1;
    end = end_of_element(text, begin, ']');
    if (end == text.size()) throw InvalidEvent("", "the JSON array has no end");
    const std::string_view element = text.substr(begin, end - begin);
    const bool is_empty = text[end] == ']' && detail::trim(element).empty();
    if (is_empty && elements.empty()) break;
    if (elements.size() == most) throw InvalidEvent("", "more than " + std::to_string(most) + " elements");
    elements.push_back(element);
  }
  if (!detail::trim(text.substr(end + 1)).empty()) throw InvalidEvent("", "there is more text after the JSON array");
  return elements;
}

}  // namespace waybill
