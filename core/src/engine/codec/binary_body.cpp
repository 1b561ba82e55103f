// Lets an event carry a body that is not JSON, although its payload column must be. Such a "binary payload" is a JSON
// object with two members, the content type and the bytes in base64:
//
//   {"waybill:datacontenttype": "application/x-protobuf", "data_base64": "CgNBZGE="}

#include "waybill/binary_body.hpp"

#include <algorithm>
#include <array>
#include <cstdint>

#include "base/ascii.hpp"
#include "core/internal/text.hpp"
#include "engine/codec/envelope.hpp"
#include "waybill/limits.hpp"

namespace waybill {
namespace {

constexpr std::string_view kBase64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
constexpr std::string_view kContentTypeMemberName = "waybill:datacontenttype";
constexpr std::string_view kBase64MemberName = "data_base64";
constexpr std::size_t kLongestContentType = 255;  // AMQP's limit

constexpr auto kBase64Values = [] {
  std::array<std::int8_t, 256> values{};
  values.fill(-1);
  for (std::size_t at = 0; at < kBase64Digits.size(); ++at)
    values[static_cast<unsigned char>(kBase64Digits[at])] = static_cast<std::int8_t>(at);
  return values;
}();

/// A quick test of the first key, so that ordinary payloads, which all pass here, need not be parsed. It accepts either
/// member, because MySQL reorders the keys of a JSON column.
bool begins_like_binary_payload(std::string_view payload) {
  const auto skip = [&](char wanted) {
    while (!payload.empty() && is_json_blank(payload.front())) payload.remove_prefix(1);
    if (!payload.starts_with(wanted)) return false;
    payload.remove_prefix(1);
    return true;
  };
  return skip('{') && skip('"') &&
         (payload.starts_with(kContentTypeMemberName) || payload.starts_with(kBase64MemberName));
}

/// Returns the JSON text of the two members, or nullopt if the payload has other members or fewer.
std::optional<std::pair<std::string_view, std::string_view>> type_and_base64(std::string_view payload) {
  JsonFields fields = begins_like_binary_payload(payload) ? json_fields(payload, 3) : JsonFields{};
  if (fields.size() != 2) return std::nullopt;
  if (fields[0].first == kBase64MemberName) std::swap(fields[0], fields[1]);
  if (fields[0].first != kContentTypeMemberName || fields[1].first != kBase64MemberName) return std::nullopt;
  return std::pair{fields[0].second, fields[1].second};
}

}  // namespace

bool looks_like_binary_payload(std::string_view json) { return type_and_base64(json).has_value(); }

void require_content_type(std::string_view type) {
  if (!is_content_type(type))
    throw_invalid_member("datacontenttype",
                         "must be a media type such as application/x-protobuf, of at most 255 characters");
}

std::string binary_payload(std::string_view content_type, std::string_view bytes) {
  require_content_type(content_type);
  JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::strict, 64 + content_type.size() + bytes.size() / 3 * 4};
  line.text(kContentTypeMemberName, content_type);
  line.text(kBase64MemberName, base64_encode(bytes));
  return std::move(line).finish();
}

std::optional<BinaryBody> binary_body(std::string_view payload) {
  const auto members = type_and_base64(payload);
  if (!members) return std::nullopt;
  const auto [type, base64] = *members;
  std::string content_type = type.starts_with('"') ? json_unquote(type) : "";
  if (!is_content_type(content_type))
    throw_invalid_member("event_payload",
                         "waybill:datacontenttype must be a media type such as application/x-protobuf");
  std::optional<std::string> bytes = base64.starts_with('"') ? base64_decode(json_unquote(base64)) : std::nullopt;
  if (!bytes) throw_invalid_member("event_payload", "data_base64 is not base64");
  return BinaryBody{std::move(content_type), std::move(*bytes)};
}

std::string body_of(std::string_view payload) {
  std::optional<BinaryBody> body = binary_body(payload);
  return body ? std::move(body->bytes) : std::string{payload};
}

// JSON that looks like a binary payload is wrapped too, so that it is delivered as the text that it is.
std::string payload_of(std::string_view content_type, std::string_view bytes) {
  const bool is_json = (content_type.empty() || is_json_type(content_type)) && !json_fault(bytes, kMaxJsonDepth);
  if (is_json && !type_and_base64(bytes)) return std::string{bytes};
  if (!is_content_type(content_type)) content_type = is_json ? "application/json" : "application/octet-stream";
  return binary_payload(content_type, bytes);
}

// The type is sent as a header, so it must be printable ASCII. CloudEvents' own media types are refused, because a
// receiver would take the body for a structured CloudEvent.
bool is_content_type(std::string_view type) {
  const std::string_view name = type.substr(0, type.find(';'));
  const std::size_t slash = name.find('/');
  return slash != std::string_view::npos && slash + 1 < name.size() && is_alnum(type.front()) && type.back() != ' ' &&
         type.size() <= kLongestContentType &&
         std::all_of(type.begin(), type.end(), [](char c) { return c >= ' ' && c <= '~'; }) &&
         !in_lower_case(name).starts_with("application/cloudevents");
}

bool is_json_type(std::string_view type) {
  std::string name = in_lower_case(type.substr(0, type.find(';')));
  std::erase_if(name, is_json_blank);
  return name.size() > 5 && (name.ends_with("/json") || name.ends_with("+json"));
}

std::string base64_encode(std::string_view bytes) {
  std::string text;
  text.reserve((bytes.size() + 2) / 3 * 4);
  std::size_t bits = 0;
  unsigned count = 0;
  for (const char c : bytes) {
    bits = (bits & 0xFFU) << 8U | static_cast<unsigned char>(c);
    for (count += 8; count >= 6; count -= 6) text += kBase64Digits[(bits >> (count - 6)) & 63U];
  }
  if (count > 0) text += kBase64Digits[(bits << (6 - count)) & 63U];
  return text.append((4 - text.size() % 4) % 4, '=');
}

std::optional<std::string> base64_decode(std::string_view text) {
  std::string bytes;
  bytes.reserve(text.size() / 4 * 3);
  std::size_t bits = 0;
  unsigned count = 0;
  for (const char c : text.substr(0, text.find_last_not_of("=\r\n") + 1)) {
    if (c == '\r' || c == '\n') continue;
    const std::int8_t digit = kBase64Values[static_cast<unsigned char>(c)];
    if (digit < 0) return std::nullopt;
    bits = (bits & 0xFFU) << 6U | static_cast<unsigned char>(digit);
    count += 6;
    if (count < 8) continue;
    count -= 8;
    bytes += static_cast<char>(bits >> count);
  }
  if (count == 6) return std::nullopt;
  return bytes;
}

}  // namespace waybill
