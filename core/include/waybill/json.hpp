#pragma once
// JSON text, checked and taken apart without changing a byte of it.

#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace waybill {

/// JSON that any parser reads: UTF-8, no byte-order mark, at most kMaxJsonDepth levels, numbers within double's range,
/// surrogates in pairs. Payloads and headers need not keep to the last two.
[[nodiscard]] bool is_valid_json(std::string_view text);
/// Valid JSON, and an object.
[[nodiscard]] bool is_json_object(std::string_view text);
/// Equal as JSON values (key order, white space and the form of numbers do not matter; integers of more than 64 bits
/// are compared as doubles, as MySQL keeps them). False when either is not valid.
[[nodiscard]] bool json_equal(std::string_view a, std::string_view b);

inline constexpr std::size_t kAnyDepth = std::numeric_limits<std::size_t>::max();

[[nodiscard]] constexpr bool is_json_blank(char c) noexcept { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; }

/// Why the text is no JSON by the grammar of RFC 8259, and where; no byte of it. `deepest` is kMaxJsonDepth, one more
/// for what wraps a value, or kAnyDepth.
[[nodiscard]] std::optional<std::string> json_fault(std::string_view text, std::size_t deepest = kAnyDepth);
/// The characters of a JSON string without a fault, given with its quotes. Half a surrogate pair becomes three bytes
/// that are not UTF-8.
[[nodiscard]] std::string json_unquote(std::string_view literal);

/// The elements of a JSON array, each with the text it has in there: none is looked into.
/// Throws InvalidEvent when the text is no array or has more than `most` elements.
[[nodiscard]] std::vector<std::string_view> split_array(std::string_view text, std::size_t most);
/// Keys, each with the text that its value has in the object.
using JsonFields = std::vector<std::pair<std::string, std::string_view>>;
/// The first `most` members of a JSON object, in order; none when the text is no object or has a fault.
[[nodiscard]] JsonFields json_fields(std::string_view text, std::size_t most);

}  // namespace waybill
