#pragma once
// The extra fields and JSON paths that the mapping of an existing table (TableModel) may use, besides the columns of
// biz_outbox_event.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// `header.NAME` is one header of the event.
inline constexpr std::string_view kHeaderField = "header.";
/// The payload's media type. kUnknownBytes only says that a binary value is never text.
inline constexpr std::string_view kContentTypeField = "content_type";
inline constexpr std::string_view kUnknownBytes = "application/octet-stream";
/// A constant: `text`, or `column` if an event says in kKeyTypeHeader that its aggregate_id is a whole number.
inline constexpr std::string_view kKeyTypeField = "key_type";
inline constexpr std::string_view kKeyTypeHeader = "waybill:keytype";
/// A constant: `hold`, or `pass` if later events of its aggregate go before an event that was written with a due time.
inline constexpr std::string_view kWhileDelayedField = "while_delayed";
/// A text `[DAYS.]HH:MM:SS`, as .NET writes a TimeSpan. A pending row that has no due time is due so long after its
/// create_time. A fraction of a second is ignored, and any other text means no delay.
inline constexpr std::string_view kDelayField = "delay";

/// The one layout whose table has no prescribed definition, and may or may not have a create_time.
inline constexpr std::string_view kDomainEventLayout = "domain_event_outbox";

/// Returns model_columns() and the fields above, with `header.NAME` standing for all headers.
[[nodiscard]] const std::vector<std::string>& model_fields();

struct JsonStep {
  std::string name;      ///< A member's name, or the digits of a place in an array.
  bool is_index{false};  ///< Places count from 0.
};
using JsonPath = std::vector<JsonStep>;

/// Parses a path such as `$.Headers.cap-kafka-key`, `$.lines[0]` or `$."a.b"`. Returns nullopt for any other text, and
/// for a name with a character that could not stand in an SQL text.
[[nodiscard]] std::optional<JsonPath> parse_json_path(std::string_view text);
/// Parses one path, or several as in `$.a or $.b`, of which the first with a value counts. Returns none for other text.
[[nodiscard]] std::vector<JsonPath> parse_json_paths(std::string_view text);
/// Returns the value at the path as it is written in `json`, or nullopt if there is none or the text is not JSON.
[[nodiscard]] std::optional<std::string_view> json_at(std::string_view json, const JsonPath& path);

}  // namespace waybill::detail
