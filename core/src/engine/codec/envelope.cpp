// Maps an event's headers to the attributes of a CloudEvent (its "envelope"). Most headers become extension attributes.
// A header `waybill:NAME` instead holds the original of an attribute that its column could not keep, such as an id
// that fitted() has shortened to 64 characters.
//
// The file also reads and writes the "receipt", a text in a received event's `remark` column that names the store from
// which the event came: `waybill:origin=STORE`, followed by ` id=NUMBER` if the event had another number there.

#include "engine/codec/envelope.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "base/ascii.hpp"
#include "base/utf8.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"
#include "waybill/url.hpp"

namespace waybill {
namespace {

constexpr std::size_t kColumnWidth = 64;
constexpr std::string_view kRemarkOriginPrefix = "waybill:origin=";
constexpr std::string_view kRemarkEventNoPrefix = " id=";

/// Returns the length of the prefix in which RFC 3986 allows no colon, which is 0 if the text has a scheme.
std::size_t colon_free_prefix_length(std::string_view text) {
  const std::size_t end = std::min(text.find_first_of("/?#"), text.size());
  const std::string_view scheme = text.substr(0, text.find(':'));
  const bool is_scheme =
      !scheme.empty() && is_alpha(scheme.front()) &&
      std::all_of(scheme.begin(), scheme.end(), [](char c) { return is_alnum(c) || c == '+' || c == '.' || c == '-'; });
  return is_scheme ? 0 : end;
}

bool is_custom_json_content_type(std::string_view type) {
  return type != kJsonContentType && is_json_type(type) && is_content_type(type);
}

/// Returns the member for a header that stands for an attribute with a column, or else nullptr. A header counts only if
/// the column was made from it, so that no header can make an event pass for another.
std::optional<std::string>* core_attribute_for_header(const JsonMember& header, const EventContent& event,
                                                      Envelope& envelope) {
  const std::string& text = header.text;
  if (header.kind != JsonKind::string || !utf8_length(text)) return nullptr;
  if (header.key == "datacontenttype" && is_custom_json_content_type(text)) return &envelope.datacontenttype;
  if (!header.key.starts_with(kPreservedAttributePrefix)) return nullptr;
  const std::string_view name = std::string_view{header.key}.substr(kPreservedAttributePrefix.size());
  const auto became = [&](const auto& column) { return text != column && fitted(text) == column; };
  if (name == "id" && became(event.event_no)) return &envelope.id;
  if (name == "source" && became(event.event_source)) return &envelope.source;
  if (name == "type" && became(event.event_type)) return &envelope.type;
  if (name == "aggregatetype" &&
      (text.empty() ? event.aggregate_type == event.event_source : became(event.aggregate_type)))
    return &envelope.aggregatetype;
  if (name == "aggregateid" && (text.empty() ? event.aggregate_id == event.event_no : became(event.aggregate_id)))
    return &envelope.aggregateid;
  if (name == "eventversion" && event.event_version == 1 && !event_version_in(text)) return &envelope.eventversion;
  if (name == "topic" && became(event.topic)) return &envelope.topic;
  if (name == "routingkey" && became(event.routing_key)) return &envelope.routingkey;
  if (name == "traceid" && became(event.trace_id)) return &envelope.traceid;
  if (name == "time" && parse_time(text).value_or(kFirstStorableTime) < kFirstStorableTime) return &envelope.time;
  return name == "subject" && is_custom_subject(text, event) ? &envelope.subject : nullptr;
}

/// Returns whether the header may be sent as an extension attribute. It may not if its name is reserved, or its value
/// is not valid for that name. `eventsource` is reserved where it carries, or would be taken for, the unescaped source.
bool may_be_extension(const JsonMember& header, const std::string& source) {
  const std::string& name = header.key;
  if (name.empty() || is_stored_in_column(name) || name == "datacontenttype" || name.starts_with("waybill"))
    return false;
  if (name == "eventsource" && (uri_reference(source) != source || uri_reference(header.text) == source)) return false;
  if (name == "traceparent" || name == "tracestate") return header.kind == JsonKind::string;
  return name == "dataschema" ? !header.text.empty() : header.kind != JsonKind::null;
}

/// Converts the header to one of CloudEvents' types. Returns false if that has changed its value.
bool convert_to_cloudevents_type(JsonMember& header) {
  if (header.kind == JsonKind::string) {
    if (utf8_length(header.text)) return true;
    header.text = utf8::clip(header.text, header.text.size());
    return false;
  }
  header.text = on_one_line(header.raw);
  if (header.kind == JsonKind::boolean || detail::parse_number<std::int32_t>(header.raw)) return true;
  header.kind = JsonKind::string;
  return false;
}

/// Programs write these for "no headers": an ORM stores its null as JSON, and PHP's empty map is an empty array.
bool stands_for_no_headers(std::string headers) {
  std::erase_if(headers, is_json_blank);
  return headers.empty() || headers == "null" || headers == "[]" || headers == R"("")";
}

std::vector<JsonMember> header_members(const EventContent& event) {
  if (auto members = stored_members(*event.event_headers)) return std::move(*members);
  if (stands_for_no_headers(*event.event_headers)) return {};
  throw InvalidEvent("event_headers", "event_headers of event '" + utf8::for_message(event.event_no) + "' is " +
                                          json_fault(*event.event_headers).value_or("not a JSON object"));
}

}  // namespace

std::string uri_reference(std::string_view text) {
  if (std::all_of(text.begin(), text.end(), [](char c) { return is_alnum(c) || c == '-'; })) return std::string(text);
  constexpr std::string_view kAllowed = "-._~/?:@!$&'()*+,;=";
  static constexpr PlainCharacters kUnreserved("");
  const std::size_t no_colon = colon_free_prefix_length(text);
  const bool has_ip_literal = text.find("//[") != std::string_view::npos;
  const std::size_t fragment = text.find('#');
  std::string uri;
  uri.reserve(text.size());
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    const bool escape = c == '%' && percent_decode(text.substr(at, 3));
    const bool plain = is_alnum(c) || (kAllowed.find(c) != std::string_view::npos && (c != ':' || at >= no_colon));
    if (escape || plain || (c == '#' && at == fragment) || ((c == '[' || c == ']') && has_ip_literal))
      uri += c;
    else
      percent_encode(text.substr(at, 1), kUnreserved, uri);
  }
  return uri;
}

bool is_custom_subject(const std::string& subject, const EventContent& event) {
  if (subject.empty()) return event.aggregate_type == event.event_source;
  return subject != event.aggregate_type + "/" + event.aggregate_id;
}

std::optional<std::int32_t> event_version_in(std::string_view text) {
  const auto version = detail::parse_number<std::int32_t>(text);
  return version && std::to_string(*version) == text ? version : std::nullopt;
}

bool is_stored_in_column(std::string_view attribute) {
  constexpr std::array<std::string_view, 13> kTaken{
      "specversion",   "id",          "source",       "type",  "subject",    "time",   "data",
      "aggregatetype", "aggregateid", "eventversion", "topic", "routingkey", "traceid"};
  return std::find(kTaken.begin(), kTaken.end(), attribute) != kTaken.end();
}

std::string truncate_with_hash_of(std::string_view text, const std::string& whole) {
  constexpr std::size_t kDigits = 16;
  return utf8::clip(text, kColumnWidth - kDigits - 1) + '~' + detail::hex_digits(detail::fnv1a(whole));
}

std::string fitted(std::string text) {
  if (text.size() > kColumnWidth && utf8_length(text) > kColumnWidth) return truncate_with_hash_of(text, text);
  return text;
}

std::optional<ReceivedFrom> parse_received_from(const EventContent& event) {
  if (!event.remark || !event.remark->starts_with(kRemarkOriginPrefix) || !utf8_length(*event.remark))
    return std::nullopt;
  const std::string_view text = std::string_view{*event.remark}.substr(kRemarkOriginPrefix.size());
  const std::size_t number = text.find(kRemarkEventNoPrefix);
  ReceivedFrom receipt{text.substr(0, number)};
  if (number != std::string_view::npos) receipt.original_event_no = text.substr(number + kRemarkEventNoPrefix.size());
  return receipt.origin.empty() || is_origin(receipt.origin) ? std::optional{receipt} : std::nullopt;
}

std::string received_from_remark(const ReceivedFrom& receipt) {
  std::string remark{kRemarkOriginPrefix};
  remark += receipt.origin;
  if (!receipt.original_event_no.empty()) remark.append(kRemarkEventNoPrefix).append(receipt.original_event_no);
  return remark;
}

// The first pass takes the core attributes from their headers, and the second turns the other headers into extensions.
// An attribute's name has only lower-case letters and digits, so `X-Tenant` becomes `xtenant`, unless that is taken. If
// any header is renamed, converted or left out, the envelope is not lossless.
Envelope envelope_of(const EventContent& event) {
  Envelope envelope;
  if (!event.event_headers) return envelope;
  std::vector<JsonMember> headers = header_members(event);
  std::set<std::string> names;
  for (JsonMember& header : headers) {
    if (auto* place = core_attribute_for_header(header, event, envelope)) *place = header.text;
    names.insert(header.key);
  }
  const std::string& source = envelope.source ? *envelope.source : event.event_source;
  for (JsonMember& header : headers) {
    if (core_attribute_for_header(header, event, envelope) != nullptr) continue;
    std::string name = in_lower_case(header.key);
    std::erase_if(name, [](char c) { return !is_alnum(c); });
    const bool is_renamed = name != header.key;
    header.key = std::move(name);
    const bool goes = may_be_extension(header, source) && (!is_renamed || names.insert(header.key).second);
    if (!convert_to_cloudevents_type(header) || is_renamed || !goes) envelope.is_lossless = false;
    if (goes) envelope.extensions.push_back(std::move(header));
  }
  return envelope;
}

}  // namespace waybill
