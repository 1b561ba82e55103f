#pragma once
// Names and values as people and exports spell them, written as parse_event() takes them.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/columns.hpp"

namespace waybill::input {

/// What is said about an event that is taken all the same. Printable ASCII.
using Warnings = std::vector<std::string>;

/// Returns the name in lower case, without blanks and punctuation.
[[nodiscard]] std::string folded(std::string_view name);
/// Returns the column for `event_no`, `EventNo`, `Event No.` and the like, or nullptr.
[[nodiscard]] const EventColumn* column_named(std::string_view name);
/// Returns a name from the input as a message may show it: short, printable ASCII, in quotes.
[[nodiscard]] std::string shown_name(std::string_view name);

[[nodiscard]] std::string json_string(std::string_view text);
/// Adds to the text of an object, at first `{}`.
void add_member(std::string& object, std::string_view key, std::string_view json);
/// Normalises a JSON value for such a column: `"2"` and `2.0` become 2, and times RFC 3339. Other values are kept.
[[nodiscard]] std::string respelled(EventColumn::Kind kind, std::string_view json, Warnings& warnings);

/// A table's cell for respelled(), with day and month sorted out; nullopt when it can be read in several ways. Only for
/// input that is refused as a whole then: else the days after the 12th would overtake the others.
[[nodiscard]] std::optional<std::string> time_cell(const std::string& cell);
/// Recognises `4711.0` or `1.23457E+15`, which is what spreadsheets make of whole numbers.
[[nodiscard]] bool is_reformatted_number(std::string_view text);

}  // namespace waybill::input
