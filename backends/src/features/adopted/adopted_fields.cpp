// Builds the SQL for those fields of an event that are not simply a column of the application's existing (adopted)
// table: parts of JSON, the payload and the headers.
//
// The payload and the headers are selected as "raw values" (raw_value.hpp), which C++ code later turns into JSON. A raw
// value is one string: a prefix, then "items" that carry the mapping's settings (the JSON path, the content type and
// single headers), then the column's unchanged value. An item is a letter, a text in hexadecimal and a comma.

#include "features/adopted/adopted_fields.hpp"

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_table.hpp"
#include "sql/raw_value.hpp"

namespace waybill::backends {
namespace {

/// Returns an item of a raw value (sql/raw_value.hpp) for a constant text. The text is in hexadecimal, so it has no
/// quote, and no word that a later step could mistake for a name.
std::string constant_raw_item(RawItemTag item, std::string_view text) {
  return static_cast<char>(item) + hex_digits_of(text) + ",";
}

/// Returns SQL for an item whose value is the SQL expression `text`, preceded by the constant items in `front`. If the
/// expression is NULL, the result is an empty text, so `front` is left out too.
std::string computed_raw_item_sql(const Dialect& dialect, const std::string& front, RawItemTag item,
                                  const std::string& text) {
  const std::string begun = dialect.concat_sql("'" + front + static_cast<char>(item) + "'", dialect.hex_of(text));
  return "COALESCE(" + dialect.concat_sql(begun, "','") + ", '')";
}

}  // namespace

// Gives each field that lies within a JSON column a pseudo-column, whose SQL extracts the value at the first of the
// field's paths that has one. Other code can then treat the field as if it had a column of its own.
void AdoptedTable::resolve_json_path_fields() {
  for (const auto& [field, text] : model_.paths) {
    if (!maps_field(json_container_key(field))) continue;
    const Column& whole = mapped_column(json_container_key(field));
    std::vector<std::string> values;
    for (const detail::JsonPath& path : detail::parse_json_paths(text))
      values.push_back(dialect_->json_text_at_path_sql(whole, path));
    if (values.empty()) continue;
    const std::string first = (values.size() > 1 ? "COALESCE(" : "(") + list_of(values) + ")";
    json_path_fields_[field] = {.name = whole.name, .type = "json", .collation = {}, .json_value_sql = first};
  }
}

const TableFacts::Column* AdoptedTable::source_column_of(std::string_view name) const {
  if (const auto found = json_path_fields_.find(name); found != json_path_fields_.end()) return &found->second;
  return maps_field(name) ? &mapped_column(name) : nullptr;
}

std::string AdoptedTable::mapped_constant(std::string_view name) const {
  const auto found = model_.constants.find(std::string(name));
  return found == model_.constants.end() ? std::string{} : found->second;
}

// A due time that lies within JSON, or follows from a delay, counts only while the row is pending: Waybill rewrites
// neither, and a failed row that still had a due time would seem to wait for a retry.
std::string AdoptedTable::time_field_sql(std::string_view name) const {
  const bool is_due_time = name == "next_retry_time";
  const auto while_pending = [&](const std::string& time) {
    return is_due_time ? "CASE WHEN " + status_in_condition({&model_.status.pending}) + " THEN " + time + " END" : time;
  };
  const Column* theirs = source_column_of(name);
  std::string time(dialect_->traits().null_time_sql);
  if (theirs != nullptr)
    time = json_path_fields_.contains(name) ? while_pending(times_->parse_text_sql(column_value_sql(*theirs)))
                                            : times_->read_sql(name);
  const Column* delay = is_due_time ? source_column_of(detail::kDelayField) : nullptr;
  if (delay == nullptr) return time;
  return "COALESCE(" + time + ", " +
         while_pending(dialect_->time_after_delay_sql(time_field_sql("create_time"), dialect_->as_text(*delay))) + ")";
}

std::string AdoptedTable::content_type_item_sql() const {
  if (const Column* theirs = source_column_of(detail::kContentTypeField))
    return computed_raw_item_sql(*dialect_, {}, RawItemTag::content_type, dialect_->as_text(*theirs));
  const std::string type = mapped_constant(detail::kContentTypeField);
  return type.empty() ? type : "'" + constant_raw_item(RawItemTag::content_type, type) + "'";
}

/// Returns SQL for the headers that the model maps one by one, or nothing.
std::string AdoptedTable::header_items_sql() const {
  std::string items;
  const auto add = [&](std::string_view name, const std::string& text) {
    const std::string item = computed_raw_item_sql(*dialect_, constant_raw_item(RawItemTag::header_name, name),
                                                   RawItemTag::header_value, text);
    items = items.empty() ? item : dialect_->concat_sql(items, item);
  };
  for (const std::string& field : header_fields(model_))
    add(field.substr(detail::kHeaderField.size()), source_field_sql(field));
  // With key_type = "column", one more header says that the aggregate_id was a number in its column.
  if (mapped_constant(detail::kKeyTypeField) == "column" && maps_field("aggregate_id")) {
    const Column& key = mapped_column("aggregate_id");
    const std::string is_integer = key.is_copy_of_integer_column ? column_value_sql(key) + " IS NOT NULL"
                                                                 : dialect_->stored_integer_condition(key);
    if (!is_integer.empty()) add(detail::kKeyTypeHeader, "CASE WHEN " + is_integer + " THEN 'number' END");
  }
  return items;
}

// Returns SQL for the raw value of event_payload or event_headers, or an empty text if the field has no column,
// constant or item. The headers need the content type too, since some types are passed on in a header.
std::string AdoptedTable::raw_value_sql(std::string_view name) const {
  const bool is_payload = name == "event_payload";
  const auto path = model_.paths.find(std::string(name));
  std::string front = "'" + std::string(kRawValuePrefix) +
                      (path == model_.paths.end() ? "" : constant_raw_item(RawItemTag::path, path->second)) + "'";
  const bool needs_type = is_payload || mapped_constant(detail::kContentTypeField) != detail::kUnknownBytes;
  const std::string type = needs_type ? content_type_item_sql() : "";
  const std::string headers = is_payload ? "" : header_items_sql();
  for (const std::string& items : {type, headers})
    if (!items.empty()) front = dialect_->concat_sql(front, items);
  if (maps_field(name)) return dialect_->as_tagged_raw_value(front, mapped_column(name));
  // The constant is written in hexadecimal, because braces in it would be taken for placeholders.
  if (const std::string constant = mapped_constant(name); !constant.empty())
    return dialect_->concat_sql(dialect_->concat_sql(front, tag_sql_literal(RawValueTag::text)),
                                dialect_->as_comparable_text(dialect_->text_from_hex(hex_digits_of(constant))));
  return type.empty() && headers.empty() ? "" : dialect_->concat_sql(front, tag_sql_literal(RawValueTag::null));
}

// Returns whether later events of an aggregate may overtake one that was inserted with a due time.
bool AdoptedTable::delayed_events_skip_order() const {
  return mapped_constant(detail::kWhileDelayedField) == "pass" && source_column_of("next_retry_time") != nullptr;
}

/// Returns SQL for the aggregate_type of a row that is not in the delivery table yet, if delayed_events_skip_order(). A
/// delayed event gets `TYPE@EVENT_NO`. That makes it an aggregate of its own, for which no other event waits, and
/// leaves its aggregate_id unchanged as its key at a broker.
std::string AdoptedTable::ordering_aggregate_type_sql() const {
  const std::string is_delayed = status_in_condition({&model_.status.pending}) + " AND " +
                                 source_field_sql("retry_count") + " = 0 AND " + source_field_sql("next_retry_time") +
                                 " IS NOT NULL";
  return dialect_->as_comparable_text(dialect_->concat_sql(
      source_field_sql("aggregate_type"), "CASE WHEN " + is_delayed + " THEN " +
                                              dialect_->concat_sql("'@'", source_field_sql("event_no")) +
                                              " ELSE '' END"));
}

bool AdoptedTable::can_round_trip_events() const {
  const auto is_header = [](const auto& one) { return one.first.starts_with(detail::kHeaderField); };
  const std::string type = mapped_constant(detail::kContentTypeField);
  const bool adds_headers = std::any_of(model_.columns.begin(), model_.columns.end(), is_header) ||
                            std::any_of(model_.constants.begin(), model_.constants.end(), is_header);
  return maps_field("event_payload") && model_.paths.empty() && !maps_field(detail::kContentTypeField) &&
         (type.empty() || type == detail::kUnknownBytes || type == "application/json") &&
         !(adds_headers && maps_field("event_headers"));
}

}  // namespace waybill::backends
