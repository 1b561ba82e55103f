#include "waybill/json.hpp"

#include "json_object.hpp"
#include "quick_json.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::string_view kBlanks = " \t\n\r";

/// Builds nothing; only counts levels.
struct Validator {
  using number_integer_t = nlohmann::json::number_integer_t;
  using number_unsigned_t = nlohmann::json::number_unsigned_t;
  using number_float_t = nlohmann::json::number_float_t;
  using string_t = nlohmann::json::string_t;
  using binary_t = nlohmann::json::binary_t;

  int depth{0};

  bool null() { return true; }
  bool boolean(bool) { return true; }
  bool number_integer(number_integer_t) { return true; }
  bool number_unsigned(number_unsigned_t) { return true; }
  bool number_float(number_float_t, const string_t&) { return true; }
  bool string(string_t&) { return true; }
  bool binary(binary_t&) { return false; }
  bool key(string_t&) { return true; }
  bool start_object(std::size_t) { return ++depth <= kMaxJsonDepth; }
  bool start_array(std::size_t) { return ++depth <= kMaxJsonDepth; }
  bool end_object() { return --depth, true; }
  bool end_array() { return --depth, true; }
  bool parse_error(std::size_t, const std::string&, const nlohmann::json::exception&) { return false; }
};

}  // namespace

bool is_valid_json(std::string_view text) {
  // The parsers skip a byte-order mark, and one takes a NUL for the end of the text.
  if (text.substr(0, 3) == "\xEF\xBB\xBF" || text.find('\0') != std::string_view::npos) return false;
  if (parse_quickly(text)) return true;
  Validator validator;
  return nlohmann::json::sax_parse(text.data(), text.data() + text.size(), &validator);
}

bool is_json_object(std::string_view text) {
  const std::size_t first = text.find_first_not_of(kBlanks);
  return first != std::string_view::npos && text[first] == '{' && is_valid_json(text);
}

bool json_equal(std::string_view a, std::string_view b) {
  // Checked first, so that no foreign text can nest deeper than the comparison may recurse.
  if (!is_valid_json(a) || !is_valid_json(b)) return false;
  return nlohmann::json::parse(a) == nlohmann::json::parse(b);
}

std::vector<std::string_view> split_array(std::string_view text, std::size_t most) {
  const std::size_t open = text.find_first_not_of(kBlanks);
  if (open == std::string_view::npos || text[open] != '[') throw InvalidEvent("", "not a JSON array");
  std::vector<std::string_view> elements;
  std::size_t end = open;
  while (text[end] != ']') {
    const std::size_t begin = end + 1;
    end = end_of_element(text, begin, ']');
    if (end == text.size()) throw InvalidEvent("", "the JSON array has no end");
    const std::string_view element = text.substr(begin, end - begin);
    const bool is_empty = text[end] == ']' && element.find_first_not_of(kBlanks) == std::string_view::npos;
    if (is_empty && elements.empty()) break;
    if (elements.size() == most) throw InvalidEvent("", "more than " + std::to_string(most) + " elements");
    elements.push_back(element);
  }
  if (text.find_first_not_of(kBlanks, end + 1) != std::string_view::npos)
    throw InvalidEvent("", "something stands behind the JSON array");
  return elements;
}

}  // namespace waybill
