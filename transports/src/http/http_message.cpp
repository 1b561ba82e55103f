#include "http/http_message.hpp"

#include <algorithm>

#include "common/http_text.hpp"
#include "http/gzip.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/error.hpp"
#include "waybill/origin.hpp"

namespace waybill::transports {
namespace {

constexpr const char* kStructured = "Content-Type: application/cloudevents+json";
constexpr const char* kBatch = "Content-Type: application/cloudevents-batch+json";

bool is_printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

/// W3C Trace Context: as the event's headers have it, else by its trace id.
void put_trace(const std::vector<Attribute>& attributes, const Event& event, std::vector<std::string>& headers) {
  bool has_parent = false;
  for (const auto& [name, value] : attributes) {
    if ((name != "traceparent" && name != "tracestate") || !is_printable(value)) continue;
    headers.push_back(name + ": " + value);
    has_parent = has_parent || name == "traceparent";
  }
  if (const std::string parent = traceparent_of(event); !has_parent && !parent.empty())
    headers.push_back("traceparent: " + parent);
}

std::string header(std::string_view prefix, std::string_view name, std::string_view value) {
  std::string line;
  line.reserve(prefix.size() + name.size() + value.size() + 2);
  line.append(prefix).append(name).append(value.empty() ? ";" : ": ");  // libcurl leaves "Name:" out
  percent_encode(value, kInHeader, line);
  return line;
}

/// The attributes of binary mode. `further` are the route's own headers, which no extension repeats.
void put_binary(const std::vector<Attribute>& attributes, const OwnHeaders& further,
                std::vector<std::string>& headers) {
  for (const auto& [name, value] : attributes) {
    const bool is_type = name == "datacontenttype";
    std::string line = is_type ? "Content-Type: " + value : header("ce-", name, value);
    if (is_type || !further.has({line.data(), name.size() + 3}) || is_fixed_attribute(name))
      headers.push_back(std::move(line));
  }
}

struct HeaderRoom {
  std::size_t bytes;
  std::size_t lines;
};

/// This leaves room for the other headers within the 8 KiB and 100 lines that common servers and proxies take.
constexpr HeaderRoom kRoomAtAnyServer{6U << 10, 64};
/// Few servers take more, so trying would only keep the event's aggregate waiting through all its attempts.
constexpr HeaderRoom kRoomWorthTrying{32U << 10, 100};

HeaderRoom room_for(const std::vector<std::string>& headers) {
  HeaderRoom needed{0, headers.size()};
  for (const std::string& line : headers) needed.bytes += line.size();
  return needed;
}

bool fits(HeaderRoom needed, HeaderRoom room) { return needed.bytes <= room.bytes && needed.lines <= room.lines; }

[[noreturn]] void throw_too_large_for_headers(HeaderRoom needed) {
  throw InvalidEvent("event_headers", "its attributes take " + std::to_string(needed.lines) + " HTTP headers with " +
                                          std::to_string(needed.bytes) + " bytes, the limits are " +
                                          std::to_string(kRoomWorthTrying.lines) + " and " +
                                          std::to_string(kRoomWorthTrying.bytes) +
                                          "; mode=structured sends them in the body");
}

/// The body of binary mode is the payload itself, unless that has to be decoded.
void put_payload(std::string_view payload, bool sends_text, Request& request) {
  if (sends_text)
    while (is_json_blank(payload.front())) payload.remove_prefix(1);
  if (sends_text && payload.starts_with('"'))
    request.body = json_unquote(payload.substr(0, payload.rfind('"') + 1));
  else if (std::optional<BinaryBody> binary = binary_body(payload))
    request.body = std::move(binary->bytes);
  else
    request.payload = payload;
}

/// Drops the copy of a large payload from an envelope that ends with it unchanged.
void borrow_enveloped_payload(std::string_view payload, Request& request) {
  constexpr std::size_t kUploadBuffer = 64U << 10;  // libcurl takes so much to send a body in pieces.
  const std::string_view members = std::string_view{request.body}.substr(0, request.body.size() - 1);
  if (payload.size() <= kUploadBuffer || !members.ends_with(payload)) return;
  request.body.resize(members.size() - payload.size());
  request.body.shrink_to_fit();
  request.payload = payload;
  request.after_payload = "}";
}

}  // namespace

RequestWriter::RequestWriter(const HttpOptions& options)
    : mode_(options.mode),
      content_type_(options.content_type),
      sends_text_(body_type_of(content_type_) != BodyType::json),
      address_(options.target, options.query),
      headers_(options),
      signer_(options.sign_secrets),
      origin_(options.origin),
      is_store_ephemeral_(options.is_store_ephemeral),
      to_waybill_(options.target.path.ends_with("/api/v1/events") && !sends_text_),
      confined_(options.refuse_address) {
  if (mode_ == HttpMode::batch && !address_.is_fixed())
    throw ConfigError("mode=batch sends many events to one address: it can't have {topic} and the like in it");
  if (mode_ == HttpMode::batch && !headers_.is_fixed())
    throw ConfigError("mode=batch sends many events in one request: its headers can't have {topic} and the like");
  if (mode_ != HttpMode::binary && !content_type_.empty())
    throw ConfigError("content_type needs mode=binary: the other modes send CloudEvents as JSON");
  if (options.compression == HttpCompression::none) return;
  if (mode_ != HttpMode::batch) throw ConfigError("compression=gzip needs mode=batch");
  if (headers_.has("Content-Encoding"))
    throw ConfigError("compression=gzip sets Content-Encoding; leave the header out");
}

Request RequestWriter::write(const Event& event, Timestamp now) const {
  const StoreIdentity store = store_identity();
  Request request;
  request.url = address_.fill(event, store);
  if (confined_ && path_climbs(std::string_view{request.url}.substr(0, request.url.find('?'))))
    throw InvalidEvent("", "its values would put .. into the path of its address");
  std::vector<Attribute> attributes = cloudevent_attributes(event);
  if (!content_type_.empty())
    for (auto& [name, value] : attributes)
      if (name == "datacontenttype") value = content_type_;
  request.headers.reserve(attributes.size() + headers_.size() + 8);
  if (mode_ != HttpMode::structured) put_binary(attributes, headers_, request.headers);
  const HeaderRoom needed = room_for(request.headers);
  // Another receiver may take the body for the payload, whatever the content's type says.
  const bool has_envelope = mode_ == HttpMode::structured || (to_waybill_ && !fits(needed, kRoomAtAnyServer));
  if (has_envelope) {
    request.body = to_cloudevent(event);
    request.headers.assign(1, kStructured);
  } else {
    if (!fits(needed, kRoomWorthTrying)) throw_too_large_for_headers(needed);
    put_payload(event.event_payload, sends_text_, request);
  }
  put_trace(attributes, event, request.headers);
  request.headers.push_back(header("", "Idempotency-Key", event.event_no));
  finish(request, event, store, event.event_no, now);
  if (has_envelope) borrow_enveloped_payload(event.event_payload, request);  // The signature needed it in one piece.
  return request;
}

Request RequestWriter::write_batch(const Event& first, std::span<const std::string_view> objects,
                                   HttpCompression compression, Timestamp now) const {
  const StoreIdentity store = store_identity();
  Request request;
  request.url = address_.fill(first, store);
  request.body = "[";
  for (const std::string_view object : objects) request.body.append(request.body.size() > 1 ? "," : "").append(object);
  request.body += "]";
  request.headers.emplace_back(kBatch);
  if (compression == HttpCompression::gzip) {
    request.compressed = gzipped(request.body);
    request.headers.emplace_back("Content-Encoding: gzip");
    // RFC 7240. An answer that lists the events, as that of `waybill serve` does, is longer than such a request.
    if (!headers_.has("Prefer")) request.headers.emplace_back("Prefer: return=minimal");
  }
  // The same events have the same id when they are sent again, and others another: receivers may drop an id they know.
  finish(request, first, store, signer_.empty() ? "" : "batch_" + digest_of(request.body), now);
  return request;
}

StoreIdentity RequestWriter::store_identity() const {
  return {origin_ ? origin_() : "", is_store_ephemeral_ && is_store_ephemeral_()};
}

void RequestWriter::finish(Request& request, const Event& event, const StoreIdentity& store,
                           std::string_view webhook_id, Timestamp now) const {
  if (!store.origin.empty()) request.headers.push_back(header("", kOriginHeader, store.origin));
  if (!signer_.empty()) sign(request, webhook_id, store.origin, now);
  headers_.fill(event, store, request.headers);
  request.own_headers = headers_.size();
}

void RequestWriter::sign(Request& request, std::string_view webhook_id, std::string_view origin, Timestamp now) const {
  std::string id;
  percent_encode(webhook_id, kInHeader, id);
  // Full stops part what is signed.
  for (std::size_t at = id.find('.'); at != std::string::npos; at = id.find('.', at)) id.replace(at, 1, "%2E");
  const std::string seconds = std::to_string(std::chrono::floor<std::chrono::seconds>(now.time_since_epoch()).count());
  request.headers.push_back("webhook-id: " + id);
  request.headers.push_back("webhook-timestamp: " + seconds);
  const std::string_view body = request.body.empty() ? request.payload : request.body;
  const std::string signatures = signer_.sign(signed_request(id, seconds, body));
  request.headers.push_back("webhook-signature: " + signatures);
  if (!origin.empty())
    request.headers.push_back(std::string(kOriginSignatureHeader) + ": " +
                              signer_.sign(signed_origin(origin, signatures)));
}

}  // namespace waybill::transports
