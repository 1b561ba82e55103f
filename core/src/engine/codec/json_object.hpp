#pragma once
// Reads and writes JSON objects member by member, without building a document tree. Each value keeps the text in which
// it was written, so a payload passes through Waybill with its numbers and escapes unchanged.

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/checked_event.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"

namespace waybill {

enum class JsonKind { null, boolean, integer, floating, string, object, array };

/// One member of an object, not of the objects inside it.
struct JsonMember {
  std::string key;
  std::string_view raw_key;  ///< as it was written, without its quotes
  JsonKind kind{JsonKind::null};
  std::string_view raw;  ///< the value as it was written, inside the text that was read
  /// A string's decoded characters. For other kinds it is empty, until envelope.cpp puts the value's JSON here.
  std::string text;
};

/// Throws InvalidEvent with the member's name as its field.
[[noreturn]] inline void throw_invalid_member(std::string_view member, std::string_view what) {
  throw InvalidEvent(std::string{member}, std::string{member}.append(": ").append(what));
}

/// Returns the first `most` members of the JSON object in `text`. Throws InvalidEvent if it is no object, repeats a
/// key, or has a value of more than kMaxJsonDepth levels. The message quotes nothing of the text but a repeated key.
/// Each value keeps its text, so 1.0, 1e2 and integers of any length come out as they went in.
[[nodiscard]] std::vector<JsonMember> parse_members_strictly(std::string_view text, std::size_t most);
[[nodiscard]] std::vector<JsonMember> parse_members_strictly(detail::CheckedJson json, std::size_t most);

/// Splits an object that a table already holds, and so accepts more: any depth, and repeated keys, of which the last
/// counts. Returns nullopt if the text is not a valid JSON object.
[[nodiscard]] std::optional<std::vector<JsonMember>> stored_members(std::string_view text);
/// The object of the members' raw keys and values, on one line.
[[nodiscard]] std::string object_of(const std::vector<JsonMember>& members);
/// Returns the decoded string. Throws as throw_invalid_member() if the member is no string, or holds half of a
/// surrogate pair.
[[nodiscard]] const std::string& text_of(const JsonMember& member);
/// Throws as throw_invalid_member() unless the member is a whole number of 32 bits.
[[nodiscard]] std::int32_t int_of(const JsonMember& member);
/// Works like json_equal(), for every text that json_fault() accepts. Numbers beyond the range of a double, and texts
/// that are not JSON, are compared by their bytes.
[[nodiscard]] bool same_json(std::string_view a, std::string_view b);

/// Returns where the element that begins at `at` ends: at the next comma or `close` outside of strings and nested
/// values, or else at the text's end. It does not validate the element.
[[nodiscard]] std::size_t end_of_element(std::string_view text, std::size_t at, char close);

/// The text with line feeds, carriage returns and tabs as spaces. In valid JSON they stand between values only.
[[nodiscard]] std::string on_one_line(std::string_view json);

/// Writes one object on one line. `bad_utf8` says what becomes of text that is not UTF-8: strict throws
/// nlohmann::json::type_error, replace writes U+FFFD.
class JsonObjectWriter {
 public:
  using OnBadUtf8 = nlohmann::json::error_handler_t;

  explicit JsonObjectWriter(OnBadUtf8 bad_utf8, std::size_t expected_size)
      : on_invalid_utf8_(bad_utf8), line_(expected_size + 1, '\0') {}

  /// Keys are written as they are given.
  void raw(std::string_view key, std::string_view json) { json.copy(add_member(key, json.size()), json.size()); }
  void text(std::string_view key, std::string_view value);
  void number(std::string_view key, std::int64_t value) { raw(key, std::to_string(value)); }
  /// Null when not set.
  void text_or_null(std::string_view key, const std::optional<std::string>& value) {
    value.has_value() ? text(key, *value) : raw(key, "null");
  }
  /// Left out when not set.
  void text_if_set(std::string_view key, const std::optional<std::string>& value) {
    if (value.has_value()) text(key, *value);
  }
  /// Valid JSON, put on one line.
  void json(std::string_view key, std::string_view json);

  [[nodiscard]] std::string finish() &&;

 private:
  /// Writes a comma and the key, and returns the place for a value of that size. One check for room serves the whole
  /// member, since appending its seven pieces one by one took most of the time of encoding an event.
  [[nodiscard]] char* add_member(std::string_view key, std::size_t value_size);

  OnBadUtf8 on_invalid_utf8_;
  std::string line_;  ///< Its first `size_` bytes are written. finish() turns the first comma into the opening brace.
  std::size_t size_{0};
};

}  // namespace waybill
