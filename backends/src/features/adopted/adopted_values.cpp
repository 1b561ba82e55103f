// SQL that converts an adopted table's values to event fields, and that detects invalid ones. No expression may fail on
// any row, as that would fail the whole statement.
//
// An adopted table is an application's existing table, from which Waybill delivers. Here `theirs` is one of its
// columns, and `name` is the field of the event that the mapping takes from it.

#include <algorithm>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_table.hpp"
#include "sql/raw_value.hpp"
#include "waybill/limits.hpp"

namespace waybill::backends {
namespace {

/// Decodes a UUID or a `0x…` literal. Returns nullopt for any other text.
std::optional<std::string> decode_uuid_or_hex(std::string_view text) {
  const bool marked = text.starts_with("0x");
  std::string digits(text.substr(marked ? 2 : 0));
  if (!marked && (std::erase(digits, '-') != 4 || digits.size() != 2 * kUuidBytes)) return std::nullopt;
  return bytes_of_hex(digits);
}

/// Returns a CASE branch that names a column and its problem. Quotes are stripped, as a key can have any name.
std::string problem_case_sql(const std::string& condition, const TableFacts::Column& theirs, std::string_view use,
                             const std::string& what) {
  std::string name = theirs.name;
  std::erase_if(name, [](char c) { return c == '\'' || c == '\\'; });
  return " WHEN " + condition + " THEN 'column " + name + (name == use ? "" : " (" + std::string(use) + ")") + " " +
         what + "'";
}

std::string first_problem_sql(const std::string& branches) {
  return branches.empty() ? "NULL" : "CASE" + branches + " END";
}

}  // namespace

// Returns the queries that may find an event number, each as a view and its parameter. View::by_event_no compares the
// number that the row itself gives. View::by_row_key finds a row whose number `TABLE:KEY` was made of its key. A binary
// column is searched for the text's own bytes, and also for those that it spells as a UUID or in hexadecimal.
std::vector<std::pair<View, std::string>> AdoptedTable::lookups_for_event_no(std::string_view event_no) const {
  std::vector<std::pair<View, std::string>> places;
  const auto add = [&](View view, const Column& theirs, std::string_view text) {
    if (!dialect_->may_hold_bytes(theirs)) return void(places.emplace_back(view, text));
    places.emplace_back(view, dialect_->bytes_parameter(text));
    if (const auto bytes = decode_uuid_or_hex(text)) places.emplace_back(view, dialect_->bytes_parameter(*bytes));
  };
  if (maps_field("event_no"))
    add(View::by_event_no, mapped_column("event_no"), event_no);
  else if (json_path_fields_.contains("event_no") || !mapped_constant("event_no").empty())
    places.emplace_back(View::by_event_no, event_no);
  const std::string front = model_.table + ":";
  if (!event_no.starts_with(front)) return places;
  std::string_view key = event_no.substr(front.size());
  if (is_numbered_by_key_) key = key.substr(0, key.find('@'));
  const std::string_view digits = key.substr(key.starts_with('-') ? 1 : 0);
  const bool number = !digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos;
  if (user_visible_key_.size() > 1)
    places.emplace_back(View::by_row_key, key);
  else if (const Column& theirs = *column(user_visible_key_.front()); number || !contains(theirs.type, "int"))
    add(View::by_row_key, theirs, key);
  return places;
}

const TableFacts::Column& AdoptedTable::mapped_column(std::string_view name) const {
  return *column(model_.columns.at(std::string(name)));
}

std::string AdoptedTable::as_int(const Column& theirs, const std::string& otherwise) const {
  const std::string fits = dialect_->is_int32_condition(theirs);
  if (fits.empty()) return "COALESCE(" + column_value_sql(theirs) + ", " + otherwise + ")";
  return "CASE WHEN " + fits + " THEN " + dialect_->as_int(theirs) + " ELSE " + otherwise + " END";
}

/// Returns the condition that the row's key can identify it. A key without an index is SQLite's rowid, which always
/// can.
std::string AdoptedTable::valid_key_condition() const {
  std::vector<std::string> conditions;
  for (const std::string& name : key_)
    if (std::string one = dialect_->valid_key_part_condition(*column(name), key_is_id_); !one.empty())
      conditions.push_back(std::move(one));
  return conditions.empty() || key_index_.empty() ? "1 = 1" : list_of(conditions, " AND ");
}

/// Returns whether the field's text may be longer than the delivery table keeps it.
bool AdoptedTable::may_be_too_long(std::string_view name) const {
  const auto is_long = [&](const Column& theirs) {
    return theirs.max_chars > kMaxDeliveryTextChars || dialect_->may_exceed_delivery_length(theirs);
  };
  if (const Column* theirs = source_column_of(name)) return is_long(*theirs);
  if (name != "event_no" || is_numbered_by_key_) return false;
  if (!mapped_constant(name).empty()) return !dialect_->truncated_text_sql("").empty();
  // Estimate the longest `TABLE:KEY`. A part of the key may be bytes, which take a separator, `0x` and two digits each.
  std::size_t longest = model_.table.size();
  for (const std::string& part : user_visible_key_) {
    if (is_long(*column(part))) return true;
    longest += 3 + 2 * column(part)->max_chars;
  }
  return longest > kMaxDeliveryTextChars;
}

/// Returns the branches of invalid_reason_sql() for one of the texts that the delivery table keeps.
std::string AdoptedTable::invalid_text_cases_sql(std::string_view name) const {
  const bool is_mapped = source_column_of(name) != nullptr;
  if (!is_mapped && name != "event_no") return {};
  const Column& theirs = is_mapped ? *source_column_of(name) : first_key();
  const std::string value = column_value_sql(theirs);
  const auto path = model_.paths.find(std::string(name));
  std::string branches;
  if (theirs.nullable && is_required_field(name) && name != "aggregate_id")  // The key replaces a NULL there.
    branches += problem_case_sql(value + " IS NULL", theirs, name,
                                 path == model_.paths.end() ? "is NULL" : "has no value at " + path->second);
  if (!is_mapped && !mapped_constant(name).empty())
    branches += " WHEN " + constant_template_sql(mapped_constant(name)) +
                " IS NULL THEN 'a column that the constant event_no names is NULL'";
  if (is_mapped && dialect_->may_hold_bytes(theirs))
    branches += problem_case_sql("NOT " + dialect_->valid_utf8_condition(theirs) + " AND LENGTH(" + value + ") <> 16",
                                 theirs, name, "holds bytes that are neither UTF-8 nor a UUID");
  // The event type may be longer, because a claim reads a truncated one from the row again.
  if (const std::string most = std::to_string(kMaxDeliveryTextChars); name != "event_type" && may_be_too_long(name))
    branches += problem_case_sql(
        "CHAR_LENGTH(" + (json_path_fields_.contains(name) ? value : source_field_sql(name)) + ") > " + most, theirs,
        name, "is longer than " + most + " characters");
  return branches;
}

/// Returns SQL for the reason why a row is not a valid event, or NULL. It omits checks that the types rule out.
std::string AdoptedTable::invalid_reason_sql() const {
  std::string branches;
  for (const std::string_view name : {"event_no", "aggregate_type", "aggregate_id", "event_type", "event_source",
                                      "publish_channel", "topic", "routing_key"})
    branches += invalid_text_cases_sql(name);
  // With a path, the column may be that of a binary payload, which has no headers.
  if (constexpr std::string_view name = "event_headers";
      maps_field(name) && !model_.paths.contains(std::string(name)) && dialect_->may_hold_bytes(mapped_column(name)))
    branches += problem_case_sql("NOT " + dialect_->valid_utf8_condition(mapped_column(name)), mapped_column(name),
                                 name, "holds bytes that are not UTF-8");
  if (const Column* theirs = source_column_of("event_version");
      theirs != nullptr && !dialect_->is_int32_condition(*theirs).empty())
    branches += problem_case_sql("NOT " + dialect_->is_int32_condition(*theirs), *theirs, "event_version",
                                 "is not a 32-bit whole number");
  // An event must not go out before it is due, so an unreadable due time makes it invalid.
  constexpr std::string_view kDue = "next_retry_time";
  if (const Column* theirs = source_column_of(kDue)) {
    const std::string text = column_value_sql(*theirs);
    const std::string is_unreadable = maps_field(kDue)
                                          ? times_->unreadable_condition(kDue)
                                          : text + " <> '' AND " + times_->parse_text_sql(text) + " IS NULL";
    if (!is_unreadable.empty())
      branches += problem_case_sql(is_unreadable, *theirs, kDue, "holds no time that waybill can read");
  }
  return first_problem_sql(branches);
}

/// Returns SQL for the reason why no search for new rows finds the row, or NULL.
std::string AdoptedTable::undiscoverable_reason_sql() const {
  std::string branches = problem_case_sql("NOT (" + valid_key_condition() + ")", first_key(), "the key",
                                          key_is_id_ ? "is not a whole number" : "is NULL");
  for (const std::string_view name : {"publish_status", "deleted"})
    if (maps_field(name) && !(uses_published_time_as_status_ && name == "publish_status"))
      branches += problem_case_sql(aliased_column_sql(name) + " IS NULL", mapped_column(name), name, "is NULL");
  return first_problem_sql(branches);
}

}  // namespace waybill::backends
