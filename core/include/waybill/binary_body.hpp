#pragma once
// Bodies that are not JSON, such as Protobuf, Avro or text. The payload column stays JSON and holds them as
// {"waybill:datacontenttype":"TYPE","data_base64":"BASE64"}; transports send the bytes. See docs/binary-bodies.md.

#include <optional>
#include <string>
#include <string_view>

namespace waybill {

struct BinaryBody {
  std::string content_type;
  std::string bytes;

  bool operator==(const BinaryBody&) const = default;
};

/// The event_payload that stands for these bytes. Throws InvalidEvent unless is_content_type() holds.
[[nodiscard]] std::string binary_payload(std::string_view content_type, std::string_view bytes);
/// The body that an event_payload stands for; nullopt: the payload is ordinary JSON. Throws InvalidEvent when it has
/// the two members, but no content type or no base64 in them.
[[nodiscard]] std::optional<BinaryBody> binary_body(std::string_view payload);
/// What a receiver is sent for an event_payload: the bytes of a binary body, or else the JSON text. Throws as
/// binary_body().
[[nodiscard]] std::string body_of(std::string_view payload);
/// The event_payload for a body from outside. It is the text itself when that is JSON and the content type is JSON's or
/// empty; else a binary payload, of the type application/octet-stream where `content_type` is none.
[[nodiscard]] std::string payload_of(std::string_view content_type, std::string_view bytes);

/// `TYPE/SUBTYPE` with any parameters, in at most 255 characters of printable ASCII, and none of CloudEvents' own.
[[nodiscard]] bool is_content_type(std::string_view type);
/// `application/json`, `text/json`, `application/anything+json`, with or without parameters.
[[nodiscard]] bool is_json_type(std::string_view type);

/// RFC 4648, with padding.
[[nodiscard]] std::string base64_encode(std::string_view bytes);
/// Takes text with or without padding and line ends; nullopt for anything else.
[[nodiscard]] std::optional<std::string> base64_decode(std::string_view text);

}  // namespace waybill
