// Verifies a webhook request (Standard Webhooks signature and timestamp), and parses its CloudEvents in binary,
// structured or batch mode. Every client package follows the same steps, which
// tests/integration/clients/receiving.md lists.

#include "waybill/transports/receive.hpp"

#include <limits>

#include "core/internal/text.hpp"
#include "http/webhook_signature.hpp"
#include "transports/internal/attribute_header.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"

namespace waybill::webhook_request {
namespace {

using Reason = RefusedRequest::Reason;
using StringMap = std::map<std::string, std::string>;

constexpr std::size_t kMaxEventNumberCharacters = 64;
constexpr std::size_t kUnlimited = std::numeric_limits<std::size_t>::max();

[[noreturn]] void throw_malformed(const std::string& what) { throw RefusedRequest(Reason::malformed, what); }

std::optional<std::string> find_value(const StringMap& texts, const std::string& name) {
  const auto found = texts.find(name);
  return found == texts.end() ? std::nullopt : std::optional(found->second);
}

std::string nonempty_value_or(const StringMap& texts, const std::string& name, const std::string& otherwise = {}) {
  const auto found = texts.find(name);
  return found == texts.end() || found->second.empty() ? otherwise : found->second;
}

std::string media_type(std::string_view content_type) { return detail::folded(detail::cut_word(content_type, ';')); }

/// Returns whether the request's origin is signed too. That it is not is no reason for a refusal: an event without an
/// origin is a repeat of every event with its number.
bool verify(const StringMap& headers, std::string_view body, std::string_view origin, const ReceiveOptions& options) {
  constexpr std::size_t kMostDigits = 12;
  const transports::WebhookVerifier verifier(options.secrets);
  const std::string id = nonempty_value_or(headers, "webhook-id");
  const std::string timestamp = nonempty_value_or(headers, "webhook-timestamp");
  const std::string signatures = nonempty_value_or(headers, "webhook-signature");
  if (id.empty() || timestamp.empty() || signatures.empty())
    throw RefusedRequest(Reason::not_signed, "the request lacks webhook-id, webhook-timestamp or webhook-signature");
  if (!verifier.verifies(signatures, transports::signed_request(id, timestamp, body)))
    throw RefusedRequest(Reason::bad_signature,
                         "no signature matches; check the secrets, and pass the body as it came");
  const auto seconds = timestamp.size() <= kMostDigits ? detail::parse_number<std::uint64_t>(timestamp) : std::nullopt;
  const Timestamp now = options.clock ? options.clock->now() : SystemClock{}.now();
  if (!seconds || std::chrono::abs(now - Timestamp{std::chrono::seconds{*seconds}}) > options.tolerance)
    throw RefusedRequest(Reason::bad_time,
                         "webhook-timestamp is not within " + format_duration(options.tolerance) + " of the clock");
  return verifier.verifies(nonempty_value_or(headers, detail::folded(transports::kOriginSignatureHeader)),
                           transports::signed_origin(origin, signatures));
}

/// Builds an event from its CloudEvents attributes. The event number is the extension attribute `waybillno` if there is
/// one, and otherwise the `id`. A number that is too long is replaced by its digest.
WebhookEvent event_of(StringMap attributes, std::string content_type, std::string body) {
  if (nonempty_value_or(attributes, "specversion") != "1.0") throw_malformed("the attribute specversion must be 1.0");
  for (const std::string name : {"id", "source", "type"})
    if (nonempty_value_or(attributes, name).empty())
      throw_malformed("the attribute " + name + " is required and must not be empty");
  const std::string number = nonempty_value_or(attributes, "waybillno", attributes["id"]);
  attributes.erase("datacontenttype");
  WebhookEvent event{.event_no = utf8_length(number).value_or(kUnlimited) > kMaxEventNumberCharacters
                                     ? transports::digest_of(number)
                                     : number,
                     .event_type = attributes["type"],
                     .event_source = nonempty_value_or(attributes, "eventsource", attributes["source"]),
                     .aggregate_type = find_value(attributes, "aggregatetype"),
                     .aggregate_id = find_value(attributes, "aggregateid"),
                     .topic = find_value(attributes, "topic"),
                     .content_type = std::move(content_type),
                     .body = std::move(body),
                     .attributes = {}};
  event.attributes = std::move(attributes);
  return event;
}

WebhookEvent parse_binary_mode_event(const StringMap& headers, std::string_view body, bool is_verified) {
  StringMap attributes;
  for (const auto& [name, value] : headers)
    if (name.starts_with("ce-")) attributes[name.substr(3)] = detail::attribute_of_header(value);
  std::string type = nonempty_value_or(headers, "content-type", nonempty_value_or(attributes, "datacontenttype"));
  if (type.empty()) type = json_fault(body) ? "application/octet-stream" : "application/json";
  WebhookEvent event = event_of(std::move(attributes), std::move(type), std::string(body));
  if (!is_verified) return event;
  // The signature does not cover ce-id, so a request that is sent again could carry any.
  event.event_no = detail::attribute_of_header(nonempty_value_or(headers, "webhook-id"));
  if (utf8_length(event.event_no) > kMaxEventNumberCharacters)
    throw_malformed("webhook-id is too long for an event number; a batch needs its own Content-Type");
  return event;
}

std::string unquoted_if_string(std::string_view json) {
  return json.starts_with('"') ? json_unquote(json) : std::string(json);
}

WebhookEvent parse_structured_event(std::string_view object) {
  if (!detail::trim(object).starts_with('{')) throw_malformed("an event is not a JSON object");
  StringMap attributes;
  std::string_view data;
  std::string_view encoded = "null";
  for (const auto& [name, json] : json_fields(object, kUnlimited)) {
    if (name == "data")
      data = json;
    else if (name == "data_base64")
      encoded = json;
    else if (json != "null")
      attributes[name] = unquoted_if_string(json);
  }
  const bool has_bytes = encoded != "null";
  std::string type =
      nonempty_value_or(attributes, "datacontenttype", has_bytes ? "application/octet-stream" : "application/json");
  if (has_bytes) {
    std::optional<std::string> bytes = encoded.starts_with('"') ? base64_decode(json_unquote(encoded)) : std::nullopt;
    if (!bytes || !(data.empty() || data == "null"))
      throw_malformed("data_base64 is not base64, or has data beside it");
    return event_of(std::move(attributes), std::move(type), std::move(*bytes));
  }
  const std::string kind = media_type(type);
  const bool is_json = kind.ends_with("/json") || kind.ends_with("+json");
  return event_of(std::move(attributes), std::move(type), is_json ? std::string(data) : unquoted_if_string(data));
}

std::vector<WebhookEvent> parse_request_events(const StringMap& headers, std::string_view body, bool is_verified) {
  const std::string mode = media_type(nonempty_value_or(headers, "content-type"));
  if (!mode.starts_with("application/cloudevents")) return {parse_binary_mode_event(headers, body, is_verified)};
  const bool is_batch = mode == "application/cloudevents-batch+json";
  if (!is_batch && mode != "application/cloudevents+json")
    throw_malformed("of the formats of CloudEvents, only JSON is supported");
  if (!utf8_length(body) || json_fault(body)) throw_malformed("the body is not JSON in UTF-8");
  if (!is_batch) return {parse_structured_event(body)};
  if (!detail::trim(body).starts_with('[')) throw_malformed("a batch is not a JSON array");
  std::vector<WebhookEvent> events;
  for (const std::string_view object : split_array(body, kUnlimited)) events.push_back(parse_structured_event(object));
  return events;
}

}  // namespace
}  // namespace waybill::webhook_request

namespace waybill {

std::vector<WebhookEvent> receive(const std::map<std::string, std::string>& headers, std::string_view body,
                                  const ReceiveOptions& options) {
  webhook_request::StringMap folded;
  for (const auto& [name, value] : headers) folded[detail::folded(name)] = detail::trim(value);
  const std::string origin = webhook_request::nonempty_value_or(folded, detail::folded(kOriginHeader));
  const bool trusts_origin = options.unverified || webhook_request::verify(folded, body, origin, options);
  std::vector<WebhookEvent> events = webhook_request::parse_request_events(folded, body, !options.unverified);
  if (trusts_origin && is_origin(origin))
    for (WebhookEvent& event : events) event.origin = origin;
  return events;
}

}  // namespace waybill
