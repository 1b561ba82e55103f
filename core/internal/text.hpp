#pragma once
// Cutting text into parts. This header is internal to Waybill and not meant for users.

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Returns the text up to the first separator, and leaves what follows the separator in `text`.
inline std::string_view cut_word(std::string_view& text, char separator = ' ') {
  const std::string_view word = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), word.size() + 1));
  return word;
}

/// Returns the parts between the separators, empty ones included, so there is always at least one.
[[nodiscard]] inline std::vector<std::string_view> split_at(char separator, std::string_view text) {
  std::vector<std::string_view> parts(1 + static_cast<std::size_t>(std::count(text.begin(), text.end(), separator)));
  for (std::string_view& part : parts) part = cut_word(text, separator);
  return parts;
}

/// Returns the text without the `blanks` at either end. The default is JSON's white space.
[[nodiscard]] inline std::string_view trim(std::string_view text, std::string_view blanks = " \t\r\n") {
  text.remove_prefix(std::min(text.find_first_not_of(blanks), text.size()));
  return text.substr(0, text.find_last_not_of(blanks) + 1);
}

/// Returns the text in lower case (ASCII) and without the blanks around it, for a word that people type in many ways.
[[nodiscard]] inline std::string folded(std::string_view text) {
  std::string word{trim(text, " \t")};
  for (char& c : word)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return word;
}

/// Returns nullopt unless the whole text is a number that fits the type.
template <class Number>
[[nodiscard]] std::optional<Number> parse_number(std::string_view text, int base = 10) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  return error == std::errc{} && end == text.data() + text.size() ? std::optional{number} : std::nullopt;
}

}  // namespace waybill::detail
