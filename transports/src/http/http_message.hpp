#pragma once
// Events as HTTP requests.

#include <array>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "http/own_headers.hpp"
#include "http/url_template.hpp"
#include "http/webhook_signature.hpp"
#include "waybill/event.hpp"
#include "waybill/transports/http.hpp"

namespace waybill::transports {

/// What libcurl needs for AWS Signature Version 4.
struct AwsSigner {
  std::string scope;  ///< `REGION:SERVICE`
  std::string key_id;
  std::string secret;
};

struct Request {
  std::string url;
  std::vector<std::string> headers;  ///< "Name: value"
  std::string body;
  std::size_t own_headers{0};             ///< so many of the last headers are the route's, whose values are secrets
  std::string compressed{};               ///< Unless this is empty, it is sent in place of `body`.
  std::optional<AwsSigner> aws_signer{};  ///< One HttpClient must sign all its requests or none.
  bool wants_body{false};  ///< The answer's body goes unmasked into Ended::body, and not into Ended::reason.
  /// It is sent after `body`, from the event's own storage, so that many requests for one event hold it once.
  std::string_view payload{};
  std::string_view after_payload{};  ///< It closes the envelope that `body` opens.

  /// Returns what is sent as the body, in its order.
  [[nodiscard]] std::array<std::string_view, 3> sent_pieces() const noexcept {
    return {compressed.empty() ? body : compressed, payload, after_payload};
  }
  [[nodiscard]] std::size_t sent_size() const noexcept {
    return sent_pieces().front().size() + payload.size() + after_payload.size();
  }
};

/// Turns events into requests. Thread-compatible.
class RequestWriter {
 public:
  /// Throws ConfigError as make_http_transport() says.
  explicit RequestWriter(const HttpOptions& options);

  [[nodiscard]] const UrlTemplate& address() const noexcept { return address_; }
  /// Throws InvalidEvent when the event can't be sent. Both throw what HttpOptions::origin does. The request
  /// may point into the event, which must stay as it is until the request has ended or is abandoned.
  [[nodiscard]] Request write(const Event& event, Timestamp now) const;
  /// All in one, each as `objects` has it (to_cloudevent()); `first` is an event of it.
  [[nodiscard]] Request write_batch(const Event& first, std::span<const std::string_view> objects,
                                    HttpCompression compression, Timestamp now) const;

 private:
  [[nodiscard]] StoreIdentity store_identity() const;
  /// The origin, the signature when there is one, and the route's own headers.
  void finish(Request& request, const Event& event, const StoreIdentity& store, std::string_view webhook_id,
              Timestamp now) const;
  void sign(Request& request, std::string_view webhook_id, std::string_view origin, Timestamp now) const;

  HttpMode mode_;
  std::string content_type_;  ///< empty: the event's
  bool sends_text_;           ///< that type is not JSON
  UrlTemplate address_;
  OwnHeaders headers_;
  WebhookSigner signer_;
  std::function<std::string()> origin_;
  std::function<bool()> is_store_ephemeral_;
  bool to_waybill_;  ///< the path is that of `waybill serve`, which takes every mode
  bool confined_;    ///< the path must stay what was allowed
};

}  // namespace waybill::transports
