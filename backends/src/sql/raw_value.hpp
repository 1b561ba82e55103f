#pragma once
// Turns the payload and the headers of an existing table's row into JSON.
//
// The values leave the database unchanged and are converted here, because the databases' own JSON functions round
// numbers, sort members and disagree on what valid JSON is. To carry the mapping's settings along, the SELECT builds
// one string: kRawValuePrefix, then any number of items, then the column's value. An item is a RawItemTag letter,
// hexadecimal digits and a comma. The column's value is a RawValueTag letter and all that follows it.

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/internal/table_mapping.hpp"

namespace waybill::backends {

/// No JSON begins like this.
inline constexpr std::string_view kRawValuePrefix = "waybill raw,";

/// The letters of the items.
enum class RawItemTag : char { path = 'p', content_type = 't', header_name = 'n', header_value = 'v' };
/// The letters of the column's value, which Dialect::as_tagged_raw_value() writes.
enum class RawValueTag : char { null = 'z', text = 's', bytes = 'b', hex_bytes = 'x' };

/// Returns the letter as an SQL literal.
template <class Letter>
[[nodiscard]] std::string tag_sql_literal(Letter letter) {
  return {'\'', static_cast<char>(letter), '\''};
}

using NameValuePairs = std::vector<std::pair<std::string, std::string>>;

/// A column's value, with what the model says about it.
struct RawValue {
  std::optional<detail::JsonPath> path{};
  std::string content_type{};
  NameValuePairs headers{};
  std::optional<std::string> value{};
  bool is_binary{false};
};

[[nodiscard]] std::string payload_of(RawValue raw);
[[nodiscard]] std::optional<std::string> headers_of(RawValue raw);

/// Return the event's field for what a statement has selected. A value without kRawValuePrefix is returned as it is.
[[nodiscard]] std::string payload_of_selected(std::string_view selected);
[[nodiscard]] std::optional<std::string> headers_of_selected(std::optional<std::string> selected);

/// Returns the text as a JSON string, with its quotes.
[[nodiscard]] std::string json_string(std::string_view text);
/// Decodes hexadecimal digits in either letter case. Returns nullopt for any other text.
[[nodiscard]] std::optional<std::string> bytes_of_hex(std::string_view digits);

inline constexpr std::size_t kUuidBytes = 16;
/// Converts bytes from a column that is mapped to a text field. Sixteen bytes that are not plain text become a UUID,
/// and UTF-8 is kept. Returns nullopt for anything else.
[[nodiscard]] std::optional<std::string> text_of_bytes(std::string_view bytes);

}  // namespace waybill::backends
