// Builds the SQL for those fields of an event that are not simply a column of the application's existing (adopted)
// table: parts of JSON, the payload and the headers.

#include "common/adopted/adopted_fields.hpp"

#include "common/adopted/adopted_columns.hpp"
#include "common/adopted/adopted_table.hpp"
#include "common/raw_value.hpp"

namespace waybill::backends {
namespace {

/// Returns an item of a raw value (common/raw_value.hpp) for a constant text. The text is in hexadecimal, so it has no
/// quote, and no word that a later step could mistake for a name.
std::string fixed_item(RawItem item, std::string_view text) {
  return static_cast<char>(item) + hex_digits_of(text) + ",";
}

/// Returns SQL for an item of that text, after the fixed items in `front`. A NULL leaves out all of them.
std::string computed_item(const Dialect& dialect, const std::string& front, RawItem item, const std::string& text) {
  const std::string begun = dialect.joined("'" + front + static_cast<char>(item) + "'", dialect.hex_of(text));
  return "COALESCE(" + dialect.joined(begun, "','") + ", '')";
}

}  // namespace

void AdoptedTable::find_paths() {
  for (const auto& [field, text] : model_.paths) {
    if (!has(within(field))) continue;
    const Column& whole = mapped(within(field));
    std::vector<std::string> values;
    for (const detail::JsonPath& path : detail::parse_json_paths(text))
      values.push_back(dialect_->text_at(whole, path));
    if (values.empty()) continue;
    const std::string first = (values.size() > 1 ? "COALESCE(" : "(") + list_of(values) + ")";
    in_json_[field] = {.name = whole.name, .type = "json", .collation = {}, .computed = first};
  }
}

const TableFacts::Column* AdoptedTable::origin(std::string_view name) const {
  if (const auto found = in_json_.find(name); found != in_json_.end()) return &found->second;
  return has(name) ? &mapped(name) : nullptr;
}

std::string AdoptedTable::setting(std::string_view name) const {
  const auto found = model_.constants.find(std::string(name));
  return found == model_.constants.end() ? std::string{} : found->second;
}

// A due time within JSON is never rewritten, and a failed row that still had one would count as waiting for a retry.
std::string AdoptedTable::time_in_json(std::string_view name) const {
  std::string time = times_->read_text(in_row(*origin(name)));
  if (name != "next_retry_time") return time;
  return "CASE WHEN " + status_list({&model_.status.pending}) + " THEN " + time + " END";
}

std::string AdoptedTable::content_type_item() const {
  if (const Column* theirs = origin(detail::kContentTypeField))
    return computed_item(*dialect_, {}, RawItem::content_type, dialect_->as_text(*theirs));
  const std::string type = setting(detail::kContentTypeField);
  return type.empty() ? type : "'" + fixed_item(RawItem::content_type, type) + "'";
}

/// Returns SQL for the headers that the model maps one by one, or nothing.
std::string AdoptedTable::header_items() const {
  std::string items;
  const auto add = [&](std::string_view name, const std::string& text) {
    const std::string item =
        computed_item(*dialect_, fixed_item(RawItem::header_name, name), RawItem::header_value, text);
    items = items.empty() ? item : dialect_->joined(items, item);
  };
  for (const std::string& field : header_fields(model_)) add(field.substr(detail::kHeaderField.size()), content(field));
  if (setting(detail::kKeyTypeField) == "column" && has("aggregate_id")) {
    const Column& key = mapped("aggregate_id");
    const std::string is_integer =
        key.copies_integers ? in_row(key) + " IS NOT NULL" : dialect_->stored_integer_condition(key);
    if (!is_integer.empty()) add(detail::kKeyTypeHeader, "CASE WHEN " + is_integer + " THEN 'number' END");
  }
  return items;
}

std::string AdoptedTable::raw(std::string_view name) const {
  const bool is_payload = name == "event_payload";
  const auto path = model_.paths.find(std::string(name));
  std::string front =
      "'" + std::string(kRawMark) + (path == model_.paths.end() ? "" : fixed_item(RawItem::path, path->second)) + "'";
  const bool needs_type = is_payload || setting(detail::kContentTypeField) != detail::kUnknownBytes;
  const std::string type = needs_type ? content_type_item() : "";
  const std::string headers = is_payload ? "" : header_items();
  for (const std::string& items : {type, headers})
    if (!items.empty()) front = dialect_->joined(front, items);
  if (has(name)) return dialect_->as_tagged_raw_value(front, mapped(name));
  // A constant may have braces, which an SQL text can't hold.
  if (const std::string constant = setting(name); !constant.empty())
    return dialect_->joined(dialect_->joined(front, letter_sql(RawKind::text)),
                            dialect_->as_comparable_text(dialect_->text_from_hex(hex_digits_of(constant))));
  return type.empty() && headers.empty() ? "" : dialect_->joined(front, letter_sql(RawKind::null));
}

bool AdoptedTable::passes_delayed() const {
  return setting(detail::kWhileDelayedField) == "pass" && origin("next_retry_time") != nullptr;
}

/// Returns SQL for the aggregate_type of a row that is not registered. A delayed event gets one of its own, so that
/// nothing waits for it and its aggregate_id still is its key at a broker.
std::string AdoptedTable::ordering_type() const {
  const std::string is_delayed = status_list({&model_.status.pending}) + " AND " + content("retry_count") +
                                 " = 0 AND " + content("next_retry_time") + " IS NOT NULL";
  return dialect_->as_comparable_text(dialect_->joined(
      content("aggregate_type"),
      "CASE WHEN " + is_delayed + " THEN " + dialect_->joined("'@'", content("event_no")) + " ELSE '' END"));
}

bool AdoptedTable::has_plain_fields() const {
  const auto is_header = [](const auto& one) { return one.first.starts_with(detail::kHeaderField); };
  const std::string type = setting(detail::kContentTypeField);
  const bool adds_headers = std::any_of(model_.columns.begin(), model_.columns.end(), is_header) ||
                            std::any_of(model_.constants.begin(), model_.constants.end(), is_header);
  return has("event_payload") && model_.paths.empty() && !has(detail::kContentTypeField) &&
         (type.empty() || type == detail::kUnknownBytes || type == "application/json") &&
         !(adds_headers && has("event_headers"));
}

}  // namespace waybill::backends
