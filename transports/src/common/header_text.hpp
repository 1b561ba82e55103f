#pragma once
// What a header may hold, in HTTP and in the protocols that took after it.

#include <algorithm>
#include <string_view>

#include "waybill/quoting.hpp"

namespace waybill::transports {

/// Everything of printable ASCII but blank, quote and percent sign (CloudEvents' HTTP binding, 3.1.3.2).
inline constexpr PlainCharacters kInHeader("!#$&'()*+,/:;<=>?@[\\]^`{|}");

/// RFC 9110, 5.1.
[[nodiscard]] inline bool is_header_name(std::string_view name) {
  static constexpr PlainCharacters kInName("!#$%&'*+^`|");
  return !name.empty() && std::all_of(name.begin(), name.end(), [](char c) { return kInName.has(c); });
}

}  // namespace waybill::transports
