// Turns the records of an input into events. A record is first parsed as it stands. Only if that fails is it examined
// further: it may be a CloudEvent, or spell its keys and values in another way (spelling.hpp).
//
// The constructor builds the pipeline: gunzip, conversion to UTF-8, and a "framing" that splits the text into records,
// either as a table (CSV, TSV) or as JSON. A `live` input is a pipe that stays open. It is framed as it is, without
// the first two stages.

#include "transports/internal/event_reader.hpp"

#include <algorithm>
#include <utility>

#include "transports/internal/compression.hpp"
#include "transports/internal/encoding.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"

namespace waybill::input {
namespace {

constexpr std::size_t kMaxKeysExamined = 1000;  // far more than an event has
constexpr std::size_t kMaxDistinctWarnings = 32;

/// Whether the first character from `at` that is no blank is one of these.
bool next_nonblank_is_one_of(std::string_view text, std::size_t at, std::string_view characters) {
  at = text.find_first_not_of(" \t\r\n", at);
  return at != std::string_view::npos && characters.find(text[at]) != std::string_view::npos;
}

bool is_cloudevent(const JsonFields& fields) {
  const auto has = [&](std::string_view key) {
    return std::any_of(fields.begin(), fields.end(), [&](const auto& field) { return field.first == key; });
  };
  return !has("event_no") && (has("specversion") || (has("source") && has("type")));
}

/// Refuses an object like {"events":[…]}, rather than guess which array is meant and what the other keys say.
void refuse_wrapper_object(const JsonFields& fields) {
  for (const auto& [key, value] : fields)
    if (const EventColumn* column = column_named(key); column != nullptr && column->required) return;
  for (const auto& [key, value] : fields)
    if (value.starts_with('[') && next_nonblank_is_one_of(value, 1, "{"))
      throw InvalidEvent("", "no event, but an object with an array under the key " + shown_name(key) +
                                 "; take the array out, as with jq .KEY");
}

/// Rewrites a record's members with the column names and value formats that parse_event() takes. `event_headers` given
/// as a string with JSON in it becomes that JSON. An unknown key is kept, so that parse_event() refuses it by name.
std::string normalized_event_object(const JsonFields& fields, Warnings& warnings) {
  std::string object = "{}";
  for (const auto& [key, value] : fields) {
    const EventColumn* column = column_named(key);
    if (column == nullptr) {
      add_member(object, key, "null");  // enough for the refusal
    } else if (column->name == "event_headers" && value.starts_with('"')) {
      const std::string inner = value.size() == 2 ? "null" : json_unquote(value);
      add_member(object, column->name, json_fault(inner) ? value : std::string_view{inner});
    } else {
      add_member(object, column->name, respelled(column->kind, value, warnings));
    }
  }
  return object;
}

/// Returns the string or number after the first occurrence of the key, or "". The text may be torn or not JSON at all.
std::string scrape_value(std::string_view text, std::string_view key) {
  const std::string quoted = json_string(key);
  std::size_t at = text.find(quoted);
  if (at != std::string_view::npos) at = text.find_first_not_of(" \t\r\n:", at + quoted.size());
  if (at == std::string_view::npos) return {};
  const std::string_view value = text.substr(at, 1024);
  if (!value.starts_with('"')) return std::string{value.substr(0, value.find_first_not_of("-0123456789"))};
  std::size_t end = 1;
  while (end < value.size() && value[end] != '"') end += value[end] == '\\' ? 2U : 1U;
  const std::string_view literal = value.substr(0, end + 1);
  return json_fault(literal) ? "" : json_unquote(literal);
}

/// Recovers the aggregate's type and id from a record that was refused, as far as its text allows.
void scrape_aggregate(std::string_view text, NewEvent& event) {
  // If the text is JSON, only its top-level scalars are searched, so that a key inside the payload is not taken for one
  // of the event.
  std::string outer = "{}";
  for (const auto& [key, value] : json_fields(text, kMaxKeysExamined))
    if (!next_nonblank_is_one_of(value, 0, "{[")) add_member(outer, folded(key), value);
  if (outer.size() > 2) text = outer;
  const auto either = [&](std::string_view key) {
    std::string value = scrape_value(text, key);
    return value.empty() ? scrape_value(text, folded(key)) : value;
  };
  event.aggregate_type = either("aggregate_type");
  event.aggregate_id = either("aggregate_id");
  if (!event.aggregate_id.empty() && event.aggregate_type.empty()) event.aggregate_type = scrape_value(text, "source");
  if (!event.aggregate_id.empty()) return;
  // A CloudEvent has its aggregate in one of these, as TYPE/ID, or as an id alone whose type is the `source`.
  std::string subject = scrape_value(text, "partitionkey");
  if (subject.empty()) subject = scrape_value(text, "subject");
  const std::size_t slash = subject.find('/');
  event.aggregate_type = slash == std::string::npos ? scrape_value(text, "source") : subject.substr(0, slash);
  event.aggregate_id = slash == std::string::npos ? subject : subject.substr(slash + 1);
}

bool starts_or_ends_with_space(std::string_view text) {
  constexpr std::string_view kNoBreakSpace = "\xC2\xA0";
  return !text.empty() && (is_json_blank(text.front()) || is_json_blank(text.back()) ||
                           text.starts_with(kNoBreakSpace) || text.ends_with(kNoBreakSpace));
}

}  // namespace

EventReader::EventReader(ISource& source, ReadOptions options)
    : options_(std::move(options)), raw_input_(source), last_was_cloudevent_(options_.format == Format::cloudevents) {
  if (!options_.live) {
    if (decoded_input_->holds(kGzipMark))
      add_decoding_stage(inflating(*decoded_input_, Wrapper::gzip, inflate_bytes_left_));
    if (auto decoded = decoding(*decoded_input_, options_.encoding)) add_decoding_stage(std::move(decoded));
  }
  framing_ = table_framing(*decoded_input_, options_);
  is_table_ = framing_ != nullptr;
  can_be_live_ = options_.live || (decoding_stages_.empty() && (is_table_ || !opens_array(*decoded_input_)));
  if (!framing_) framing_ = json_framing(*decoded_input_, options_);
}

/// Appends a stage to the pipeline. From now on `decoded_input_` is a lookahead buffer over that stage's output.
void EventReader::add_decoding_stage(std::unique_ptr<ISource> stage) {
  auto window = std::make_unique<Window>(*stage);
  decoded_input_ = window.get();
  decoding_stages_.push_back(std::move(stage));
  decoding_stages_.push_back(std::move(window));
}

std::optional<Record> EventReader::next_record() {
  std::optional<Record> record = framing_->next();
  // The limit on inflated bytes applies between two usable records, and not to the whole input.
  if (record && !record->text.empty()) inflate_bytes_left_ = max_inflated_per_record_;
  return record;
}

void EventReader::check_encoding(const Record& record) const {
  if (record.check_utf8 && !options_.live && options_.encoding.empty()) require_utf8(record.text, record.place.line);
}

void EventReader::check() {
  while (const auto record = next_record()) check_encoding(*record);
}

// Puts the record's event into the item, or throws InvalidEvent. The record is first parsed in the format of the
// previous one, and examined more closely only if that fails. `record.json` is set if the framing has already validated
// the JSON. With `keeps_proof`, the event then goes into `item.checked`, which spares a later validation.
void EventReader::parse(Record& record, Item& item) {
  if (!record.fault.empty()) throw InvalidEvent("", record.fault);
  try {
    if (record.json && !last_was_cloudevent_ && options_.keeps_proof && !options_.decode_payload)
      item.checked.emplace(*record.json);
    else if (record.json && !last_was_cloudevent_)
      item.event = waybill::detail::CheckedEvent(*record.json).release();
    else
      item.event = last_was_cloudevent_ ? parse_cloudevent(record.text) : parse_event(record.text);
  } catch (const InvalidEvent&) {
    check_encoding(record);
    if (options_.format == Format::cloudevents) throw;
    const JsonFields fields = json_fields(record.text, kMaxKeysExamined);
    if (fields.empty()) throw;
    last_was_cloudevent_ = options_.format == Format::any && is_cloudevent(fields);
    if (!last_was_cloudevent_) refuse_wrapper_object(fields);
    item.event = last_was_cloudevent_ ? parse_cloudevent(record.text)
                                      : parse_event(normalized_event_object(fields, record.warnings));
  }
}

/// Warns of values that are valid but probably not meant. With `decode_payload`, it also replaces a payload that is a
/// string with JSON in it by that JSON.
void EventReader::lint_and_decode_payload(Item& item, Warnings& warnings) const {
  const NewEvent& event = item.checked ? item.checked->get() : item.event;
  for (const FieldLimit& field : field_limits())
    if (starts_or_ends_with_space(field.get(event)) && field.column != "remark")
      warnings.push_back(std::string{field.column} +
                         " begins or ends with a blank, which is kept and makes it another one");
  const std::string& payload = event.event_payload;
  if (!payload.starts_with('"') || !(options_.decode_payload || next_nonblank_is_one_of(payload, 1, "{["))) return;
  std::string inner = json_unquote(std::string_view{payload}.substr(0, payload.rfind('"') + 1));
  if (json_fault(inner)) return;
  if (options_.decode_payload)
    item.event.event_payload = std::move(inner);
  else
    warnings.emplace_back(
        "event_payload is a string with JSON in it, and is delivered as a string; write it without the quotes, or use "
        "put --decode-payload");
}

std::optional<Item> EventReader::next() {
  std::optional<Item> item;
  auto record = next_record();
  if (!record) return item;
  item.emplace().place = record->place;
  item->bytes = record->text.size();
  try {
    parse(*record, *item);
    item->is_cloudevent = last_was_cloudevent_;
    lint_and_decode_payload(*item, record->warnings);
  } catch (const InvalidEvent& error) {
    item->refusal = error.what();
    scrape_aggregate(record->text, item->event);
  }
  for (std::string& warning : record->warnings)
    if (reported_warnings_.size() < kMaxDistinctWarnings && reported_warnings_.insert(warning).second)
      item->warnings.push_back(std::move(warning));
  return item;
}

}  // namespace waybill::input
