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

/// The attributes of binary mode. `further` are the route's own headers, which no extension repeats. Returns how many
/// extensions found no room: common servers refuse a request with more than 8 KiB or 100 lines of headers.
std::size_t put_binary(const std::vector<Attribute>& attributes, const OwnHeaders& further,
                       std::vector<std::string>& headers) {
  constexpr std::size_t kMostBytes = 6U << 10;
  constexpr std::size_t kMostLines = 64;
  std::size_t bytes = 0;
  std::size_t omitted = 0;
  for (const auto& [name, value] : attributes) {
    const bool is_type = name == "datacontenttype";
    std::string line = is_type ? "Content-Type: " + value : header("ce-", name, value);
    const bool is_full = bytes + line.size() > kMostBytes || headers.size() >= kMostLines;
    if (!is_type && (is_full || further.has({line.data(), name.size() + 3})) && !is_fixed_attribute(name)) {
      if (is_full) ++omitted;
      continue;
    }
    bytes += line.size();
    headers.push_back(std::move(line));
  }
  return omitted;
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
  require_gzip();
}

Request RequestWriter::write(const Event& event, Timestamp now) const {
  Request request;
  request.url = address_.fill(event);
  if (confined_ && path_climbs(std::string_view{request.url}.substr(0, request.url.find('?'))))
    throw InvalidEvent("", "its values would put .. into the path of its address");
  std::vector<Attribute> attributes = cloudevent_attributes(event);
  if (!content_type_.empty())
    for (auto& [name, value] : attributes)
      if (name == "datacontenttype") value = content_type_;
  request.headers.reserve(attributes.size() + headers_.size() + 8);
  const std::size_t omitted = mode_ == HttpMode::structured ? 0 : put_binary(attributes, headers_, request.headers);
  // Another receiver may take the body for the payload, whatever the content's type says.
  const bool has_envelope = mode_ == HttpMode::structured || (omitted > 0 && to_waybill_);
  if (has_envelope) {
    request.body = to_cloudevent(event);
    request.headers.assign(1, kStructured);
  } else {
    if (omitted > 0) request.headers.push_back("ce-waybillomitted: " + std::to_string(omitted));
    put_payload(event.event_payload, sends_text_, request);
  }
  put_trace(attributes, event, request.headers);
  request.headers.push_back(header("", "Idempotency-Key", event.event_no));
  finish(request, event, event.event_no, now);
  if (has_envelope) borrow_enveloped_payload(event.event_payload, request);  // The signature needed it in one piece.
  return request;
}

Request RequestWriter::write_batch(const Event& first, std::span<const std::string_view> objects,
                                   HttpCompression compression, Timestamp now) const {
  Request request;
  request.url = address_.fill(first);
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
  finish(request, first, signer_.empty() ? "" : "batch_" + digest_of(request.body), now);
  return request;
}

void RequestWriter::finish(Request& request, const Event& event, std::string_view webhook_id, Timestamp now) const {
  if (const std::string origin = origin_ ? origin_() : ""; !origin.empty())
    request.headers.push_back(header("", kOriginHeader, origin));
  if (!signer_.empty()) sign(request, webhook_id, now);
  headers_.fill(event, request.headers);
  request.own_headers = headers_.size();
}

void RequestWriter::sign(Request& request, std::string_view webhook_id, Timestamp now) const {
  std::string id;
  percent_encode(webhook_id, kInHeader, id);
  // Full stops part what is signed.
  for (std::size_t at = id.find('.'); at != std::string::npos; at = id.find('.', at)) id.replace(at, 1, "%2E");
  const auto seconds = std::chrono::floor<std::chrono::seconds>(now.time_since_epoch());
  request.headers.push_back("webhook-id: " + id);
  request.headers.push_back("webhook-timestamp: " + std::to_string(seconds.count()));
  const std::string_view body = request.body.empty() ? request.payload : request.body;
  request.headers.push_back("webhook-signature: " + signer_.sign(id, seconds, body));
}

}  // namespace waybill::transports
