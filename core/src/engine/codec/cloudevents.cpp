// Converts events to and from CloudEvents 1.0 (https://github.com/cloudevents/spec, v1.0.2): as one JSON object for the
// structured mode, or as a list of attributes for the binary mode. See docs/reference/cloudevents.md.
//
// Columns without a standard attribute, and the event's headers, become extension attributes. Where that would alter
// the headers, they also travel unchanged in the attribute `waybillheaders`, from which a receiver restores them.
//
// In the other direction, a received attribute that its column can't hold as it is, such as an overlong id, is also
// kept in a header `waybill:NAME`. An Envelope (envelope.hpp) reads such headers back, so that the event is sent on
// with the attributes that it came with. fitted() shortens a text to the 64 characters of a column.

#include <algorithm>
#include <map>
#include <type_traits>
#include <vector>

#include "base/ascii.hpp"
#include "base/utf8.hpp"
#include "core/internal/hash.hpp"
#include "engine/codec/envelope.hpp"
#include "engine/codec/json_object.hpp"
#include "waybill/codec.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"

namespace waybill {
namespace {

/// Writes the event's headers as extension attributes. Unless `taken` is nullptr, the transport uses those names and
/// kStreamAttributes itself, and a header with such a name gets the prefix `waybill`.
template <class Sink>
void write_extension_attributes(Sink& line, const Envelope& envelope, std::string_view headers,
                                const ExtraAttributes* taken) {
  bool is_lossless = envelope.is_lossless;
  for (const JsonMember& extension : envelope.extensions) {
    const auto same = [&](const auto& other) { return other.first == extension.key; };
    const bool gives_way =
        taken != nullptr && (std::any_of(taken->begin(), taken->end(), same) ||
                             std::count(kStreamAttributes.begin(), kStreamAttributes.end(), extension.key) > 0);
    const std::string name = gives_way ? "waybill" + extension.key : extension.key;
    if (extension.kind == JsonKind::string) {
      line.text(name, extension.text);
    } else if constexpr (std::is_same_v<Sink, JsonObjectWriter>) {
      line.raw(name, extension.text);
    } else {  // where all is text
      line.text(name, extension.text);
      is_lossless = false;
    }
  }
  if (!is_lossless) line.text("waybillheaders", on_one_line(headers));
}

/// Writes all attributes, but not the data. `Sink` is JsonObjectWriter or AttributeList.
template <class Sink>
void write_attributes(Sink& line, const Event& event, const ExtraAttributes* taken = nullptr) {
  Envelope envelope = envelope_of(event);
  if (auto body = binary_body(event.event_payload)) envelope.datacontenttype = std::move(body->content_type);
  const std::string& given_source = envelope.source ? *envelope.source : event.event_source;
  const std::string source = uri_reference(given_source);
  line.text("specversion", "1.0");
  line.text("id", envelope.id ? *envelope.id : event.event_no);
  line.text("source", source);
  line.text("type", envelope.type ? *envelope.type : event.event_type);
  const std::string subject = envelope.subject ? *envelope.subject : event.aggregate_type + "/" + event.aggregate_id;
  if (!subject.empty()) line.text("subject", subject);
  line.text("time", envelope.time ? *envelope.time : format_time(event.create_time));
  line.text("datacontenttype", envelope.datacontenttype ? *envelope.datacontenttype : kJsonContentType);
  line.text("aggregatetype", envelope.aggregatetype ? *envelope.aggregatetype : event.aggregate_type);
  line.text("aggregateid", envelope.aggregateid ? *envelope.aggregateid : event.aggregate_id);
  if (envelope.eventversion)
    line.text("eventversion", *envelope.eventversion);
  else
    line.number("eventversion", event.event_version);
  // A source that is no URI-reference could not be told from its escaped form.
  if (source != given_source) line.text("eventsource", given_source);
  line.text_if_set("topic", envelope.topic ? envelope.topic : event.topic);
  line.text_if_set("routingkey", envelope.routingkey ? envelope.routingkey : event.routing_key);
  line.text_if_set("traceid", envelope.traceid ? envelope.traceid : event.trace_id);
  if (envelope.id) line.text("waybillno", event.event_no);
  if (const auto receipt = parse_received_from(event)) {
    if (!receipt->origin.empty()) line.text("waybillorigin", receipt->origin);
    if (!receipt->original_event_no.empty()) line.text("waybillid", receipt->original_event_no);
  }
  if (event.event_headers) write_extension_attributes(line, envelope, *event.event_headers, taken);
}

/// Attributes as names and texts, for transports that have a place of their own for each.
class AttributeList {
 public:
  AttributeList() { attributes_.reserve(16); }
  void text(std::string_view name, std::string_view value) { attributes_.emplace_back(name, value); }
  void number(std::string_view name, std::int64_t value) { text(name, std::to_string(value)); }
  void text_if_set(std::string_view name, const std::optional<std::string>& value) {
    if (value.has_value()) text(name, *value);
  }
  [[nodiscard]] std::vector<Attribute> finish() && { return std::move(attributes_); }

 private:
  std::vector<Attribute> attributes_;
};

void require_attributes(const Event& event) {
  const auto of = [&] { return " of event '" + utf8::for_message(event.event_no) + "'"; };
  if (event.event_no.empty()) throw InvalidEvent("event_no", "event_no is empty; a CloudEvent needs an id");
  if (event.event_source.empty()) throw InvalidEvent("event_source", "event_source" + of() + " is empty");
  if (event.event_type.empty()) throw InvalidEvent("event_type", "event_type" + of() + " is empty");
  require_json_payload(event);
}

/// Returns the name of the first column that is not valid UTF-8, or "event" if it finds none.
std::string column_with_bad_utf8(const Event& event) {
  for (const FieldLimit& limit : field_limits())
    if (!utf8_length(limit.get(event)).has_value()) return std::string{limit.column};
  return "event";
}

[[noreturn]] void throw_bad_utf8(const Event& event, const std::string& column) {
  throw InvalidEvent(column, column + " of event '" + utf8::for_message(event.event_no) + "' is not valid UTF-8");
}

void require_valid_attribute_name(std::string_view name) {
  if (name.empty() || !std::all_of(name.begin(), name.end(), [](char c) { return is_lower(c) || is_digit(c); }))
    throw InvalidEvent(utf8::for_message(name),
                       "attribute '" + utf8::for_message(name) + "': names are lower-case letters and digits");
}

/// Twice as many attributes as fit into an event's headers. The limit bounds the memory for a large input, since a
/// parsed member takes twenty times as much as its shortest text.
constexpr std::size_t kMaxAttributesPerEvent = 20'000;

void check_attribute_count(std::size_t count) {
  if (count > kMaxAttributesPerEvent)
    throw InvalidEvent("event_headers",
                       "more than " + std::to_string(kMaxAttributesPerEvent) + " attributes for event_headers");
}

void require_cloudevents_type(const JsonMember& member) {
  if (member.kind != JsonKind::string && member.kind != JsonKind::integer && member.kind != JsonKind::boolean)
    throw_invalid_member(member.key, "must be a string, a whole number or a boolean");
}

/// The attributes of one CloudEvent by name. It holds views into `line`, which must outlive it.
class ParsedAttributes {
 public:
  explicit ParsedAttributes(std::string_view line)
      : members_(parse_members_strictly(line, kMaxAttributesPerEvent + 1)) {
    check_attribute_count(members_.size());
    for (const JsonMember& member : members_)
      if (member.key != "data_base64") require_valid_attribute_name(member.key);
  }

  [[nodiscard]] const std::vector<JsonMember>& members() const { return members_; }

  [[nodiscard]] bool has(std::string_view name) const {
    return std::any_of(members_.begin(), members_.end(), [&](const JsonMember& member) { return member.key == name; });
  }
  /// Null is the same as not there.
  [[nodiscard]] const JsonMember* find(std::string_view name) const {
    for (const JsonMember& member : members_)
      if (member.key == name) return member.kind == JsonKind::null ? nullptr : &member;
    return nullptr;
  }
  [[nodiscard]] std::optional<std::string> optional_text(std::string_view name) const {
    const JsonMember* member = find(name);
    if (member == nullptr) return std::nullopt;
    return text_of(*member);
  }
  /// The sender chooses the type of an extension. Each has a text form, in which binary mode would have brought it.
  [[nodiscard]] std::optional<std::string> extension_text(std::string_view name) const {
    const JsonMember* member = find(name);
    if (member == nullptr) return std::nullopt;
    require_cloudevents_type(*member);
    return member->kind == JsonKind::string ? text_of(*member) : std::string{member->raw};
  }
  [[nodiscard]] std::string required_text(std::string_view name) const {
    std::optional<std::string> value = optional_text(name);
    if (!value.has_value() || value->empty()) throw_invalid_member(name, "is required and must not be empty");
    return std::move(*value);
  }

 private:
  std::vector<JsonMember> members_;
};

void preserve(std::string_view name, std::string_view value, JsonObjectWriter& headers) {
  headers.text(std::string{kPreservedAttributePrefix}.append(name), value);
}

/// Returns the value to store in the attribute's column, which can't be empty. If that is not the attribute's own
/// value, this goes into `headers`.
std::string truncate_to_column(std::string_view name, const std::string& value, JsonObjectWriter& headers,
                               std::string_view if_empty = {}) {
  std::string column = value.empty() ? std::string{if_empty} : fitted(value);
  if (column != value) preserve(name, value, headers);
  return column;
}

/// Derives the aggregate from a subject of the form TYPE/ID. Any other subject becomes the id, with the source as the
/// type. Without a subject, the event gets an aggregate of its own, and so waits for no other event.
void set_aggregate_from_subject(const std::string& subject, NewEvent& event) {
  const std::size_t slash = subject.find('/');
  const bool has_both = slash != std::string::npos && slash > 0 && slash + 1 < subject.size();
  event.aggregate_type = has_both ? fitted(subject.substr(0, slash)) : event.event_source;
  event.aggregate_id = subject.empty() ? event.event_no : fitted(subject.substr(has_both ? slash + 1 : 0));
}

void read_aggregate(const ParsedAttributes& attributes, NewEvent& event, JsonObjectWriter& headers) {
  const std::optional<std::string> type = attributes.extension_text("aggregatetype");
  const std::optional<std::string> id = attributes.extension_text("aggregateid");
  const JsonMember* given = attributes.find("subject");
  // If the aggregate is given, the subject is not needed, so one that is not a string is ignored instead of refused.
  const std::string subject = given == nullptr || (id && given->text.empty()) ? "" : text_of(*given);
  if (id) {
    event.aggregate_type = event.event_source;
    event.aggregate_id = truncate_to_column("aggregateid", *id, headers, event.event_no);
  } else {
    // With a partition key the sender says which events belong together. A subject only suggests it.
    const std::string key = attributes.extension_text("partitionkey").value_or("");
    set_aggregate_from_subject(key.empty() ? subject : key, event);
  }
  if (type) event.aggregate_type = truncate_to_column("aggregatetype", *type, headers, event.event_source);
  if (is_custom_subject(subject, event)) preserve("subject", subject, headers);
}

/// Reads the other extensions that have a column. Any sender may use these names, for values of its own kind.
void read_column_extensions(const ParsedAttributes& attributes, NewEvent& event, JsonObjectWriter& headers) {
  if (const auto text = attributes.extension_text("eventversion")) {
    if (const auto version = event_version_in(*text))
      event.event_version = *version;
    else
      preserve("eventversion", *text, headers);
  }
  const auto column_of = [&](std::string_view name) {
    constexpr std::size_t kWidth = 128;
    std::optional<std::string> text = attributes.extension_text(name);
    if (text && utf8_length(*text) > kWidth) text = truncate_to_column(name, *text, headers);
    return text;
  };
  event.topic = column_of("topic");
  event.routing_key = column_of("routingkey");
  event.trace_id = column_of("traceid");
}

/// Sets event_source. Returns true if it came from `eventsource`, which holds the unescaped form of `source`.
bool read_source(const ParsedAttributes& attributes, NewEvent& event, JsonObjectWriter& headers) {
  const std::string source = attributes.required_text("source");
  const JsonMember* original = attributes.find("eventsource");
  const bool is_escaped = original != nullptr && uri_reference(original->text) == source;
  event.event_source = truncate_to_column("source", is_escaped ? text_of(*original) : source, headers);
  return is_escaped;
}

void read_time(const ParsedAttributes& attributes, NewEvent& event, JsonObjectWriter& headers) {
  std::optional<std::string> time = attributes.optional_text("time");
  if (!time) return;
  std::replace(time->begin(), time->end(), ' ', 'T');  // RFC 3339, 5.6, lets a blank stand for it
  event.create_time = parse_time(*time);
  if (!event.create_time.has_value())
    throw_invalid_member("time", "must be an RFC 3339 time, for example 2026-11-30T17:38:00Z");
  if (*event.create_time >= kFirstStorableTime) return;
  event.create_time.reset();  // no column holds it, and a Go program's unset time is in the year 1
  preserve("time", *time, headers);
}

void read_origin_attributes(const ParsedAttributes& attributes, NewEvent& event) {
  const std::string origin = attributes.optional_text("waybillorigin").value_or("");
  const std::string original_event_no = fitted(attributes.optional_text("waybillid").value_or(""));
  if (!origin.empty() && !is_origin(origin))
    throw_invalid_member("waybillorigin", "must be 1 to 64 letters, digits and -._:/@");
  if (!origin.empty() || !original_event_no.empty()) event.remark = received_from_remark({origin, original_event_no});
}

/// Returns the payload for the body of binary mode. Without a type, it is JSON if it parses, since the SDK for Python
/// sends JSON so. A body that is labelled JSON is not checked here: find_violation() reports an invalid one later.
std::string payload_of_body(const std::string& type, std::string_view body) {
  // The SDK for JavaScript gives this label to any text or bytes that have no datacontenttype.
  constexpr std::string_view kLabelOfUntypedData = "application/json; charset=utf-8";
  const bool must_be_json = is_json_type(type) && type != kLabelOfUntypedData && !body.empty();
  return must_be_json && !looks_like_binary_payload(body) ? std::string{body} : payload_of(type, body);
}

/// Returns the payload for the data of structured mode. Without a type, `data` is JSON and `data_base64` is not. No
/// data is an empty body, which differs from the JSON value null (the specification's JSON format, 3.1.1).
std::string read_data(const ParsedAttributes& attributes) {
  const std::string type = attributes.optional_text("datacontenttype").value_or("");
  const JsonMember* data = attributes.find("data");
  if (const std::optional<std::string> base64 = attributes.optional_text("data_base64")) {
    if (data != nullptr) throw_invalid_member("data_base64", "can't stand beside data");
    const std::optional<std::string> bytes = base64_decode(*base64);
    if (!bytes) throw_invalid_member("data_base64", "is not base64");
    return payload_of(type.empty() ? "application/octet-stream" : type, *bytes);
  }
  if (!type.empty() && !is_json_type(type)) return binary_payload(type, data == nullptr ? "" : text_of(*data));
  if (data == nullptr) return attributes.has("data") ? "null" : payload_of(type, "");
  return looks_like_binary_payload(data->raw) ? payload_of(type, data->raw) : std::string{data->raw};
}

/// Adds to `headers` each attribute that is not stored in a column.
void read_extensions(const ParsedAttributes& attributes, bool original_source, JsonObjectWriter& headers) {
  for (const JsonMember& member : attributes.members()) {
    const std::string& name = member.key;
    if (member.kind == JsonKind::null || is_stored_in_column(name) || name == "data_base64") continue;
    if (name == "datacontenttype" && (member.text == kJsonContentType || !is_json_type(member.text))) continue;
    if (name == "eventsource" && original_source) continue;
    if (name == "waybillheaders" || name == "waybillorigin" || name == "waybillid" || name == "waybillno") continue;
    require_cloudevents_type(member);
    headers.raw(name, member.raw);
  }
}

/// Restores the headers from `written`, the attribute `waybillheaders`, and then applies the attributes that were added
/// or changed on the way.
void restore_headers(const std::string& written, NewEvent& event) {
  if (written.size() > kMaxAttributesPerEvent)
    check_attribute_count(json_fields(written, kMaxAttributesPerEvent + 1).size());
  auto headers = stored_members(written);
  if (!headers) throw_invalid_member("waybillheaders", "must hold a JSON object");
  const std::string arrived = event.event_headers.value_or("{}");
  event.event_headers = written;
  // `sent` gets the extension attributes that the sender must have derived from these headers. An arrived attribute
  // that differs from them was added or changed on the way.
  std::map<std::string, std::string> sent;
  for (const JsonMember& extension : envelope_of(event).extensions) sent[extension.key] = extension.text;
  std::map<std::string, std::size_t> places;
  for (std::size_t at = 0; at < headers->size(); ++at) places[(*headers)[at].key] = at;
  bool changed = false;
  for (const JsonMember& member : stored_members(arrived).value_or(std::vector<JsonMember>{})) {
    const auto was = sent.find(member.key);
    if (was != sent.end() && was->second == (member.kind == JsonKind::string ? member.text : member.raw)) continue;
    const auto place = places.find(member.key);
    (place == places.end() ? headers->emplace_back() : (*headers)[place->second]) = member;
    changed = true;
  }
  if (changed) event.event_headers = object_of(*headers);
}

/// Makes an event from the attributes. The caller sets its payload.
NewEvent read_event(const ParsedAttributes& attributes) {
  if (attributes.required_text("specversion") != "1.0") throw_invalid_member("specversion", "only 1.0 is known");
  NewEvent event;
  JsonObjectWriter headers{JsonObjectWriter::OnBadUtf8::strict, 0};
  event.event_no = truncate_to_column("id", attributes.required_text("id"), headers);
  event.event_type = truncate_to_column("type", attributes.required_text("type"), headers);
  const bool original_source = read_source(attributes, event, headers);
  read_aggregate(attributes, event, headers);
  read_time(attributes, event, headers);
  read_origin_attributes(attributes, event);
  read_column_extensions(attributes, event, headers);
  if (const auto type = attributes.optional_text("datacontenttype"); type && !is_json_type(*type))
    require_content_type(*type);
  read_extensions(attributes, original_source, headers);
  if (std::string object = std::move(headers).finish(); object != "{}") event.event_headers = std::move(object);
  if (const auto written = attributes.optional_text("waybillheaders")) restore_headers(*written, event);
  return event;
}

/// Returns one JSON object with the attributes of the event and the members that `put_more` adds. `more_bytes`
/// estimates the size of those, and `taken` is passed to write_extension_attributes().
template <class PutMore>
std::string validate_and_write_json(const Event& event, std::size_t more_bytes, const ExtraAttributes* taken,
                                    PutMore put_more) {
  require_attributes(event);
  try {
    JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::strict, 700 + more_bytes};
    write_attributes(line, event, taken);
    put_more(line);
    return std::move(line).finish();
  } catch (const nlohmann::json::type_error&) {
    throw_bad_utf8(event, column_with_bad_utf8(event));
  }
}

/// Returns whether the text matches `shape`, in which each x stands for a lower-case hexadecimal digit.
bool matches_hex_template(std::string_view text, std::string_view shape) {
  return std::equal(text.begin(), text.end(), shape.begin(), shape.end(), [](char c, char wanted) {
    return wanted == 'x' ? (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') : c == wanted;
  });
}

}  // namespace

// Returns a W3C traceparent, or "" if the trace id does not give one. Many producers store a whole traceparent as the
// trace id. Others store only its 32 digits, and the event's id then serves as the parent span.
std::string traceparent_of(const Event& event) {
  const std::string id = event.trace_id.value_or("");
  if (matches_hex_template(id, "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx")) return id;
  if (!matches_hex_template(id, "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx")) return {};
  return "00-" + id + "-" + detail::hex_digits(static_cast<std::uint64_t>(event.id)) + "-01";
}

std::string to_cloudevent(const Event& event) {
  return validate_and_write_json(event, event.event_payload.size(), nullptr, [&](JsonObjectWriter& line) {
    if (const auto body = binary_body(event.event_payload); !body)
      line.json("data", event.event_payload);
    else if (!body->bytes.empty())
      line.text("data_base64", base64_encode(body->bytes));
  });
}

std::string to_cloudevent_attributes(const Event& event, const ExtraAttributes& extra) {
  return validate_and_write_json(event, 200, &extra, [&](JsonObjectWriter& line) {
    for (const auto& [name, value] : extra) {
      if (const auto* number = std::get_if<std::int64_t>(&value))
        line.number(name, *number);
      else
        line.text(name, std::get<std::string_view>(value));
    }
  });
}

std::vector<Attribute> cloudevent_attributes(const Event& event) {
  require_attributes(event);
  if (const std::string column = column_with_bad_utf8(event); column != "event") throw_bad_utf8(event, column);
  AttributeList list;
  write_attributes(list, event);
  return std::move(list).finish();
}

NewEvent parse_cloudevent(std::string_view line) {
  const ParsedAttributes attributes{line};
  NewEvent event = read_event(attributes);
  event.event_payload = read_data(attributes);
  return event;
}

NewEvent parse_cloudevent(std::span<const Attribute> attributes, std::string_view data) {
  JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::strict, 700};
  for (const auto& [name, value] : attributes) {
    require_valid_attribute_name(name);
    if (!utf8_length(value).has_value()) throw_invalid_member(name, "is not valid UTF-8");
    line.text(name, value);
  }
  const std::string text = std::move(line).finish();
  const ParsedAttributes all{text};
  NewEvent event = read_event(all);
  event.event_payload = payload_of_body(all.optional_text("datacontenttype").value_or(""), data);
  return event;
}

}  // namespace waybill
