#pragma once
// Normalizes column names and values, as people and spreadsheets write them, to the form that parse_event() takes.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/columns.hpp"

namespace waybill::input {

/// Warnings about an event that is accepted nevertheless. They are printable ASCII.
using Warnings = std::vector<std::string>;

/// Returns the name in lower case, without blanks and punctuation.
[[nodiscard]] std::string folded(std::string_view name);
/// Returns the column for `event_no`, `EventNo`, `Event No.` and the like, or nullptr.
[[nodiscard]] const EventColumn* column_named(std::string_view name);
/// Returns a name from the input as a message may show it: short, printable ASCII, in quotes.
[[nodiscard]] std::string shown_name(std::string_view name);

[[nodiscard]] std::string json_string(std::string_view text);
/// Adds a member to the text of a JSON object, which starts out as `{}`.
void add_member(std::string& object, std::string_view key, std::string_view json);
/// Normalises a JSON value for such a column: `"2"` and `2.0` become 2, and times RFC 3339. Other values are kept.
[[nodiscard]] std::string respelled(EventColumn::Kind kind, std::string_view json, Warnings& warnings);

/// Prepares a table's time cell for respelled() by deciding which number is the day and which the month. Returns
/// nullopt if that is ambiguous. The caller must then refuse the whole input: if it refused only those rows, the rows
/// with days after the 12th would overtake them.
[[nodiscard]] std::optional<std::string> time_cell(const std::string& cell);
/// Recognises `4711.0` or `1.23457E+15`, which is what spreadsheets make of whole numbers.
[[nodiscard]] bool is_reformatted_number(std::string_view text);

}  // namespace waybill::input
