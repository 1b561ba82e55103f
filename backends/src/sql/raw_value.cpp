// Turns the payload and the headers of an existing table's row into JSON. The SELECT returns each as one "raw" string:
// kRawValuePrefix, then items with the mapping's settings, then the column's unchanged value. An item is a RawItemTag
// letter, a text in hexadecimal and a comma. The value is a RawValueTag letter and all that follows. For example,
// `waybill raw,p242e61,s{"a":1}` is the text `{"a":1}` with the path `$.a`.

#include "sql/raw_value.hpp"

#include <algorithm>
#include <charconv>
#include <limits>

#include "common/text_lists.hpp"
#include "core/internal/byte_scan.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill::backends {
namespace {

/// Returns nullopt unless the text is a well-formed raw string. A payload in Waybill's own table on SQLite could begin
/// with the prefix by chance.
std::optional<RawValue> parse_raw(std::string_view text) {
  if (!text.starts_with(kRawValuePrefix)) return std::nullopt;
  RawValue raw;
  std::string header_name;
  for (text.remove_prefix(kRawValuePrefix.size()); !text.empty();) {
    const char letter = text.front();
    text.remove_prefix(1);
    const auto is = [&](auto one) { return letter == static_cast<char>(one); };
    raw.is_binary = is(RawValueTag::bytes) || is(RawValueTag::hex_bytes);
    if (is(RawValueTag::text) || raw.is_binary)
      raw.value = is(RawValueTag::hex_bytes) ? bytes_of_hex(text) : std::string(text);
    if (raw.value || is(RawValueTag::null)) return raw;
    const std::size_t end = text.find(',');
    std::optional<std::string> item = bytes_of_hex(text.substr(0, end));
    if (!item || end == std::string_view::npos) break;
    text.remove_prefix(end + 1);
    if (is(RawItemTag::path))
      raw.path = detail::parse_json_path(*item);
    else if (is(RawItemTag::content_type))
      raw.content_type = std::move(*item);
    else if (is(RawItemTag::header_name))
      header_name = std::move(*item);
    else if (is(RawItemTag::header_value))
      raw.headers.emplace_back(header_name, std::move(*item));
  }
  return std::nullopt;
}

/// A binary value with a control character is no text, since much Protobuf and Avro is valid UTF-8 by chance.
bool is_raw_text(const RawValue& raw, std::string_view value) {
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' ' && !is_json_blank(c); };
  if (raw.is_binary && (!raw.content_type.empty() || std::any_of(value.begin(), value.end(), is_control))) return false;
  return utf8_length(value).has_value();
}

/// Returns the object with these members in place of its own of the same names. Other JSON counts as an empty object.
std::string json_with_members(const std::optional<std::string>& object, const NameValuePairs& members) {
  std::string json;
  const auto add = [&](std::string_view name, std::string_view value) {
    json.append(json.empty() ? "{" : ",").append(json_string(name)).append(":").append(value);
  };
  if (object)
    for (const auto& own : json_fields(*object, std::numeric_limits<std::size_t>::max()))
      if (std::none_of(members.begin(), members.end(), [&](const auto& one) { return one.first == own.first; }))
        add(own.first, own.second);
  for (const auto& [name, text] : members) add(name, json_string(text));
  return json + '}';
}

}  // namespace

std::string json_string(std::string_view text) {
  constexpr std::string_view kSpecial = "\"\\\b\f\n\r\t";
  std::string json = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && c != '"' && c != '\\')
      json += c;
    else if (const std::size_t at = kSpecial.find(c); at != std::string_view::npos)
      json += {'\\', "\"\\bfnrt"[at]};
    else
      json.append(byte < 16 ? "\\u000" : "\\u001").push_back("0123456789abcdef"[byte % 16U]);
  }
  return json + '"';
}

std::optional<std::string> bytes_of_hex(std::string_view digits) {
  if (digits.size() % 2 != 0) return std::nullopt;
  std::string bytes;
  bytes.reserve(digits.size() / 2);
  for (const char* pair = digits.data(); pair != digits.data() + digits.size(); pair += 2) {
    unsigned char byte = 0;
    if (std::from_chars(pair, pair + 2, byte, 16).ptr != pair + 2) return std::nullopt;
    bytes += static_cast<char>(byte);
  }
  return bytes;
}

// Returns the payload as JSON. A path that finds nothing counts as NULL, because the rest of the column is not meant
// for receivers. A value whose content type is not JSON is wrapped by binary_payload(). Otherwise valid JSON is kept as
// it is. Anything else is wrapped too, except for text without a content type, which becomes a JSON string.
std::string payload_of(RawValue raw) {
  if (!raw.value) return "null";
  const std::string& whole = *raw.value;
  const std::optional<std::string_view> part = raw.path ? detail::json_at(whole, *raw.path) : std::nullopt;
  if (raw.path && !part) return "null";
  const std::string& type = raw.content_type;
  const bool has_type = is_content_type(type) && type != detail::kUnknownBytes;
  if (has_type && !is_json_type(type))
    return binary_payload(type, part && part->starts_with('"') ? json_unquote(*part) : part.value_or(whole));
  if (part) return std::string(*part);
  if (!json_fault(whole)) return std::move(*raw.value);
  if (has_type) return binary_payload(type, whole);
  return is_raw_text(raw, whole) ? json_string(whole) : binary_payload(detail::kUnknownBytes, whole);
}

std::optional<std::string> headers_of(RawValue raw) {
  std::optional<std::string> own = std::move(raw.value);
  if (own && raw.path) {
    const std::optional<std::string_view> part = detail::json_at(*own, *raw.path);
    own = part && *part != "null" ? std::optional<std::string>(*part) : std::nullopt;
  } else if (own && json_fault(*own)) {
    own = json_string(*own);
  }
  // A JSON payload has no place for a type such as application/ld+json, so that goes into a header. Any other type is
  // within the payload that binary_payload() makes.
  if (is_json_type(raw.content_type) && raw.content_type != "application/json")
    raw.headers.emplace_back("datacontenttype", raw.content_type);
  return raw.headers.empty() ? own : json_with_members(own, raw.headers);
}

std::string payload_of_selected(std::string_view selected) {
  std::optional<RawValue> raw = parse_raw(selected);
  return raw ? payload_of(std::move(*raw)) : std::string(selected);
}

std::optional<std::string> headers_of_selected(std::optional<std::string> selected) {
  std::optional<RawValue> raw = selected ? parse_raw(*selected) : std::nullopt;
  return raw ? headers_of(std::move(*raw)) : std::move(selected);
}

std::optional<std::string> text_of_bytes(std::string_view bytes) {
  const bool utf8 = utf8_length(bytes).has_value();
  if (bytes.size() != kUuidBytes) return utf8 ? std::optional(std::string(bytes)) : std::nullopt;
  if (utf8 && !detail::has_control_character(bytes)) return std::string(bytes);
  return uuid_text(bytes);
}

}  // namespace waybill::backends
