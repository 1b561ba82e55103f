#pragma once
// JSON as RFC 8259's grammar has it, and as the tables take it: numbers of any size, and escapes for half of a
// surrogate pair. Both libraries refuse those, since they want a value of each; a payload is only handed on.

#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

namespace waybill {

inline constexpr std::size_t kAnyDepth = std::numeric_limits<std::size_t>::max();

[[nodiscard]] constexpr bool is_json_blank(char c) noexcept { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; }

/// Why the text is no JSON, and where; no byte of it. `deepest` is kMaxJsonDepth, one more for what wraps a value, or
/// kAnyDepth.
[[nodiscard]] std::optional<std::string> json_fault(std::string_view text, std::size_t deepest = kAnyDepth);

/// The characters of a JSON string, given with its quotes. Half a pair becomes three bytes that are not UTF-8.
[[nodiscard]] std::string json_unquote(std::string_view literal);

}  // namespace waybill
