#pragma once
// Settings that are one of a few words. This header is internal to Waybill and not meant for users.

#include <algorithm>
#include <string_view>

#include "core/internal/text.hpp"

namespace waybill::detail {

/// Returns the word of `choices` (`none|aggregate`) that `text` spells in any letter case, or an empty view.
[[nodiscard]] inline std::string_view find_choice(std::string_view text, std::string_view choices) {
  const auto lower = [](char c) { return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; };
  const auto same = [&](char a, char b) { return lower(a) == lower(b); };
  while (!choices.empty())
    if (const auto word = cut_word(choices, '|'); std::equal(word.begin(), word.end(), text.begin(), text.end(), same))
      return word;
  return {};
}

}  // namespace waybill::detail
