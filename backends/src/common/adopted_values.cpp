// SQL that converts an adopted table's values to event fields, and that detects invalid ones. No expression may fail on
// any row, as that would fail the whole statement. SQLite's waybill_…() functions are in sqlite_table.cpp.

#include <algorithm>
#include <array>
#include <charconv>

#include "common/adopted_columns.hpp"
#include "common/adopted_table.hpp"
#include "waybill/limits.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kUuidBytes = 16;

/// Decodes a UUID or a `0x…` literal. Returns nullopt for any other text.
std::optional<std::string> bytes_of_text(std::string_view text) {
  const bool marked = text.starts_with("0x");
  std::string digits(text.substr(marked ? 2 : 0));
  if (!marked && (std::erase(digits, '-') != 4 || digits.size() != 2 * kUuidBytes)) return std::nullopt;
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  for (const char* pair = digits.data(); pair != digits.data() + digits.size(); pair += 2) {
    unsigned char byte = 0;
    if (std::from_chars(pair, pair + 2, byte, 16).ptr != pair + 2) return std::nullopt;
    bytes += static_cast<char>(byte);
  }
  return bytes;
}

/// Returns the value bits of a MySQL integer type, not counting the sign, or 0 for any other type.
int value_bits(const std::string& type) {
  constexpr std::array<std::pair<std::string_view, int>, 5> kBits{
      {{"tinyint", 7}, {"smallint", 15}, {"mediumint", 23}, {"int", 31}, {"bigint", 63}}};
  for (const auto& [name, bits] : kBits)
    if (type.starts_with(name)) return bits + (contains(type, "unsigned") ? 1 : 0);
  return 0;
}

/// Returns a CASE branch that names a column and its problem. Quotes are stripped, as a key can have any name.
std::string problem_when(const std::string& condition, const TableFacts::Column& theirs, std::string_view use,
                         const std::string& what) {
  std::string name = theirs.name;
  std::erase_if(name, [](char c) { return c == '\'' || c == '\\'; });
  return " WHEN " + condition + " THEN 'column " + name + (name == use ? "" : " (" + std::string(use) + ")") + " " +
         what + "'";
}

std::string first_problem(const std::string& branches) {
  return branches.empty() ? "NULL" : "CASE" + branches + " END";
}

}  // namespace

std::optional<std::string> text_of_bytes(std::string_view bytes) {
  const bool utf8 = utf8_length(bytes).has_value();
  if (bytes.size() != kUuidBytes) return utf8 ? std::optional(std::string(bytes)) : std::nullopt;
  const auto is_control = [](unsigned char byte) { return byte < 0x20; };
  if (utf8 && std::none_of(bytes.begin(), bytes.end(), is_control)) return std::string(bytes);
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string uuid;
  for (std::size_t at = 0; at < kUuidBytes; ++at) {
    if (at == 4 || at == 6 || at == 8 || at == 10) uuid += '-';
    const auto byte = static_cast<unsigned char>(bytes[at]);
    uuid += {kDigits[byte >> 4U], kDigits[byte & 15U]};
  }
  return uuid;
}

std::vector<std::pair<View, std::string>> AdoptedTable::places_of(std::string_view event_no) const {
  std::vector<std::pair<View, std::string>> places;
  const auto add = [&](View view, const Column& theirs, std::string_view text) {
    places.emplace_back(view, text);
    if (!may_hold_bytes(theirs)) return;
    if (auto bytes = bytes_of_text(text)) places.emplace_back(view, std::move(*bytes));
  };
  if (has("event_no")) add(View::one, mapped("event_no"), event_no);
  const std::string front = model_.table + ":";
  if (!event_no.starts_with(front)) return places;
  std::string_view key = event_no.substr(front.size());
  if (is_numbered_by_key_) key = key.substr(0, key.find('@'));
  const std::string_view digits = key.substr(key.starts_with('-') ? 1 : 0);
  const bool number = !digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos;
  if (named_by_.size() > 1)
    places.emplace_back(View::keyed, key);
  else if (const Column& theirs = *column(named_by_.front()); number || !contains(theirs.type, "int"))
    add(View::keyed, theirs, key);
  return places;
}

const TableFacts::Column& AdoptedTable::mapped(std::string_view name) const {
  return *column(model_.columns.at(std::string(name)));
}

std::string AdoptedTable::in_row(const Column& theirs) const { return "t." + quoted_name(theirs.name); }

bool AdoptedTable::may_hold_bytes(const Column& theirs) const {
  if (dialect_ == Dialect::sqlite) return true;
  return theirs.collation.empty() && (contains(theirs.type, "binary") || contains(theirs.type, "blob"));
}

/// Returns the condition that a binary column is UTF-8 or NULL. Invalid bytes become NULL in MySQL, `?` in MariaDB.
std::string AdoptedTable::is_utf8(const Column& theirs) const {
  const std::string value = in_row(theirs);
  if (dialect_ == Dialect::sqlite) return "(typeof(" + value + ") <> 'blob' OR waybill_is_utf8(" + value + "))";
  return "(CAST(" + unicode(value) + " AS BINARY) <=> " + value + ")";
}

/// The condition must agree with text_of_bytes().
std::string AdoptedTable::is_uuid(const Column& theirs) const {
  const std::string value = in_row(theirs);
  return "(LENGTH(" + value + ") = 16 AND (NOT " + is_utf8(theirs) + " OR HEX(" + value + ") REGEXP '^(..)*[01]'))";
}

/// Returns the condition that the value is a 32-bit integer, or nothing if the column's type guarantees it.
std::string AdoptedTable::is_int(const Column& theirs) const {
  const std::string value = in_row(theirs);
  const std::string in_range = " + 0 BETWEEN -2147483648 AND 2147483647)";
  if (dialect_ == Dialect::sqlite) return "(" + value + " = CAST(" + value + " AS INTEGER) AND " + value + in_range;
  const int bits = value_bits(theirs.type);
  if (bits > 31 || theirs.type.starts_with("bit")) return "(" + value + in_range;
  if (bits != 0) return {};
  return "(" + unicode(value) + " REGEXP '^ *[-+]?[0-9]+([.]0*)? *$' AND " + unicode(value) + in_range;
}

/// Bytes that are neither text nor a UUID are shown as `0x…`.
std::string AdoptedTable::as_text(const Column& theirs) const {
  const std::string value = in_row(theirs);
  if (!may_hold_bytes(theirs)) return unicode(value);
  const std::string hex = "LOWER(HEX(" + value + "))";
  if (dialect_ == Dialect::sqlite)
    return text_of("CASE typeof(" + value + ") WHEN 'blob' THEN COALESCE(waybill_text(" + value + "), '0x' || " + hex +
                   ") ELSE " + value + " END");
  const std::string uuid = "INSERT(INSERT(INSERT(INSERT(" + hex + ", 21, 0, '-'), 17, 0, '-'), 13, 0, '-'), 9, 0, '-')";
  return "CASE WHEN " + is_uuid(theirs) + " THEN " + unicode(uuid) + " WHEN " + is_utf8(theirs) + " THEN " +
         unicode(value) + " ELSE " + unicode(joined("'0x'", hex)) + " END";
}

/// JSON stays as it is, and other text becomes a JSON string. Other bytes become `0x…`, which is never valid JSON.
std::string AdoptedTable::as_json(const Column& theirs) const {
  std::string value = in_row(theirs);
  if (dialect_ == Dialect::mysql && theirs.type == "json") return value;
  const std::string text = dialect_ == Dialect::mysql ? unicode(value) : text_of(value);
  const std::string bytes =
      may_hold_bytes(theirs) ? " WHEN NOT " + is_utf8(theirs) + " THEN " + unicode(joined("'0x'", "HEX(" + value + ")"))
                             : "";
  return "CASE" + bytes + " WHEN " + value + " IS NULL OR JSON_VALID(" + text + ") THEN " + text + " ELSE JSON_QUOTE(" +
         text + ") END";
}

/// Returns SQL for the payload or the headers. A payload that lacks the model's path is taken whole.
std::string AdoptedTable::json_of(std::string_view name) const {
  std::string whole = as_json(mapped(name));
  const auto path = model_.paths.find(std::string(name));
  if (path == model_.paths.end()) return whole;
  const std::string value = in_row(mapped(name));
  const std::string text = dialect_ == Dialect::mysql ? unicode(value) : text_of(value);
  const std::string part = dialect_ == Dialect::mysql ? unicode("JSON_EXTRACT(" + text + ", '" + path->second + "')")
                                                      : text + " -> '" + path->second + "'";
  const std::string found = "CASE WHEN JSON_VALID(" + text + ") THEN " + part + " END";
  return name == "event_payload" ? "COALESCE(" + found + ", " + whole + ")" : "NULLIF(" + found + ", 'null')";
}

std::string AdoptedTable::as_int(const Column& theirs, const std::string& otherwise) const {
  const std::string fits = is_int(theirs);
  if (fits.empty()) return "COALESCE(" + in_row(theirs) + ", " + otherwise + ")";
  // An ENUM is converted to text first, since its number would be its position.
  const std::string value = theirs.collation.empty() ? in_row(theirs) : unicode(in_row(theirs));
  return "CASE WHEN " + fits + " THEN CAST(" + value + (dialect_ == Dialect::mysql ? " AS SIGNED" : " AS INTEGER") +
         ") ELSE " + otherwise + " END";
}

/// Caps `count` at the largest value that the user's column can hold.
std::string AdoptedTable::bounded(const Column& theirs, const std::string& count) const {
  const int bits = dialect_ == Dialect::mysql ? value_bits(theirs.type) : 0;
  return bits == 0 || bits >= 31 ? count : "LEAST(" + count + ", " + std::to_string((1 << bits) - 1) + ")";
}

/// In SQLite a primary key may be NULL or of any type, unless it is the rowid.
std::string AdoptedTable::has_key() const {
  if (dialect_ == Dialect::mysql || key_index_.empty()) return "1 = 1";
  std::vector<std::string> conditions;
  for (const std::string& name : key_)
    conditions.push_back("typeof(" + in_row(*column(name)) + (key_is_id_ ? ") = 'integer'" : ") <> 'null'"));
  return list_of(conditions, " AND ");
}

/// Returns SQL for the reason why a row is not a valid event, or NULL. It omits checks that the types rule out.
std::string AdoptedTable::flaw() const {
  std::string branches;
  for (const std::string_view name : {"event_no", "aggregate_type", "aggregate_id", "event_type", "event_source",
                                      "publish_channel", "topic", "routing_key"}) {
    if (!has(name) && name != "event_no") continue;
    const Column& theirs = has(name) ? mapped(name) : first_key();
    const std::string value = in_row(theirs);
    if (theirs.nullable && is_needed(name) && name != "aggregate_id")  // The key replaces a NULL there.
      branches += problem_when(value + " IS NULL", theirs, name, "is NULL");
    if (has(name) && may_hold_bytes(theirs))
      branches += problem_when("NOT " + is_utf8(theirs) + " AND LENGTH(" + value + ") <> 16", theirs, name,
                               "holds bytes that are neither UTF-8 nor a UUID");
    // A number that is made of the key has the table's name in front, and two digits for a byte.
    std::size_t longest = has(name) ? theirs.max_chars : model_.table.size();
    if (!has(name))
      for (const std::string& part : named_by_) longest += 3 + 2 * column(part)->max_chars;
    const std::string most = std::to_string(kKeptChars);
    if (longest > kKeptChars || (dialect_ == Dialect::mysql && theirs.type == "json"))
      branches += problem_when("CHAR_LENGTH(" + content(name) + ") > " + most, theirs, name,
                               "is longer than " + most + " characters");
  }
  for (const std::string_view name : {"event_payload", "event_headers"})
    if (has(name) && may_hold_bytes(mapped(name)))
      branches += problem_when("NOT " + is_utf8(mapped(name)), mapped(name), name, "holds bytes that are not UTF-8");
  if (constexpr std::string_view name = "event_version"; has(name) && !is_int(mapped(name)).empty())
    branches += problem_when("NOT " + is_int(mapped(name)), mapped(name), name, "is not a 32-bit whole number");
  // An event must not go out before it is due, so an unreadable due time makes it invalid.
  if (constexpr std::string_view name = "next_retry_time"; has(name) && !times_.is_unreadable(name).empty())
    branches += problem_when(times_.is_unreadable(name), mapped(name), name, "holds no time that waybill can read");
  return first_problem(branches);
}

/// Returns SQL for the reason why no search for new rows finds the row, or NULL.
std::string AdoptedTable::never_found() const {
  std::string branches =
      problem_when("NOT (" + has_key() + ")", first_key(), "the key", key_is_id_ ? "is not a whole number" : "is NULL");
  for (const std::string_view name : {"publish_status", "deleted"})
    if (has(name) && !(time_is_status_ && name == "publish_status"))
      branches += problem_when(own(name) + " IS NULL", mapped(name), name, "is NULL");
  return first_problem(branches);
}

}  // namespace waybill::backends
