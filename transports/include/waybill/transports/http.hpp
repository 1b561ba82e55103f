#pragma once
// Delivery over HTTP: CloudEvents 1.0 (HTTP protocol binding v1.0.2), signed as Standard Webhooks 1.0.0 describes.

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/transport.hpp"
#include "waybill/url.hpp"

namespace waybill {

enum class HttpMode {
  binary,      ///< attributes in headers, the payload as body
  structured,  ///< one JSON object an event
  batch,       ///< a JSON array of such objects
};

enum class HttpCompression { none, gzip };

/// The defaults are those of the URL options of the same name.
struct HttpOptions {
  /// http or https; path and `query` may hold placeholders, such as {topic}. Its options are not used.
  Url target;
  std::string query;  ///< what stands behind '?'; what is not escaped will be
  HttpMode mode{HttpMode::binary};
  std::size_t batch_events{100};
  std::size_t batch_bytes{1U << 20};
  std::string method{"POST"};
  /// Further ones, "Name: value". A value may hold the same placeholders as the address, which are filled in
  /// percent-encoded. Values are secrets: neither reasons nor `debug` show them.
  std::vector<std::string> headers;
  std::string token;                           ///< sent as bearer token
  std::vector<std::string> sign_secrets;       ///< whsec_… (HMAC-SHA256) or whsk_… (ed25519); each signs
  std::size_t concurrency{16};                 ///< requests in flight
  Duration timeout{std::chrono::seconds{10}};  ///< of one request, the connection included
  Duration connect_timeout{std::chrono::seconds{5}};
  std::string ca_file;
  std::string client_cert_file;
  std::string client_key_file;
  bool verify{true};
  std::string proxy;  ///< empty: as curl's environment variables say
  /// These give a status another outcome. A tie goes to deliver_on, then reject_on, then retry_on.
  std::set<long> deliver_on;
  std::set<long> retry_on;
  std::set<long> reject_on;
  std::set<long> wait_on;
  Duration retry_after_max{std::chrono::hours{1}};  ///< the longest wish of a destination that counts
  std::size_t response_limit{64U << 10};            ///< bytes of an answer's body that are read
  /// Gives the origin of the events' store (origin.hpp) for each request, or ""; may throw TransportError or be empty.
  std::function<std::string()> origin{};
  /// Takes a line for each request and one for its answer, without secrets and payloads; may be empty.
  std::function<void(std::string_view)> debug{};
  /// As in OpenContext: says why an IP address must not be connected to, or "". Where it is set, no proxy is used, and
  /// an event whose values would put `..` into the path is rejected. May be empty.
  std::function<std::string(std::string_view address)> refuse_address{};
  /// Of binary mode, in place of the event's. With a type that is not JSON, a payload that is one JSON string is sent
  /// as its characters.
  std::string content_type{};
  /// Of batch mode. Signatures and `batch_bytes` apply to the body before compression. A receiver that can't read gzip
  /// is unavailable, whatever status it says so with; to find that out, it may be sent empty batches.
  HttpCompression compression{HttpCompression::none};
  /// Says whether the events' store is filled anew from a log at each start, so that {delivery} must not rest on the
  /// ids of its rows. As `origin`, it may throw TransportError or be empty.
  std::function<bool()> is_store_ephemeral{};
};

/// What an answer makes of an event, unless the options say otherwise:
/// - 2xx: delivered. 4xx and 5xx: tried again, not before its Retry-After. But
/// - 401, 410, 429 and redirects (never followed): the event waits, at least for its Retry-After, which counts no
///   attempt. The relay pauses the address if other events get such answers too.
/// - 407, and a host that can't be found, reached or trusted: the destination is unavailable, which counts no attempt.
/// - 403, 502, 503, 504, and no whole answer: the same when it dealt with no other event of the batch, else it is this
///   event that it can't take, which counts an attempt. So it does, three times in a row, for an event that went alone.
///
/// Where the address is made from the event, all this holds for each address alone (Outcome::endpoint), but for 407
/// and a host that can't be found, reached or trusted.
///
/// The reason of each answer, a success too, is its status and the start of its body, with `***` for what was sent.
///
/// Events of one aggregate are never in flight together. Throws ConfigError for options that contradict each other,
/// files that can't be read and secrets that are none.
[[nodiscard]] std::unique_ptr<ITransport> make_http_transport(HttpOptions options);

}  // namespace waybill
