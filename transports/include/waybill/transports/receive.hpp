#pragma once
// The receiving half of the HTTP transport: from a request to verified events. See docs/concepts/receiving.md.

#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_identity.hpp"
#include "waybill/time.hpp"

namespace waybill {

struct ReceiveOptions {
  /// Shared secrets (whsec_…) and public keys (whpk_…) that the sender may sign with. Give two during a rotation.
  std::vector<std::string> secrets{};
  Duration tolerance{std::chrono::minutes{5}};  ///< The time of the signature may be so far from the clock.
  std::shared_ptr<const IClock> clock{};        ///< If it is empty, the system clock counts.
  bool unverified{false};  ///< Accepts any request, for a receiver that authenticates its senders in another way.
};

struct WebhookEvent {
  std::string event_no;  ///< The signature covers it in every mode.
  std::string event_type;
  std::string event_source;
  std::optional<std::string> aggregate_type;
  std::optional<std::string> aggregate_id;
  std::optional<std::string> topic;
  std::string content_type;
  std::string body;  ///< The payload's JSON text exactly as it came, or the bytes of a binary body.
  std::map<std::string, std::string> attributes;  ///< The CloudEvent's attributes, with the event's headers.
  std::string origin{};  ///< It names the store that sent the event, and is empty if that is unknown or not signed.

  /// Returns what consume_once() takes. It refers to this event.
  [[nodiscard]] EventIdentity identity() const { return {event_no, origin}; }
};

/// The request is at fault. The text quotes neither the request nor a secret.
class RefusedRequest : public std::runtime_error {
 public:
  enum class Reason { not_signed, bad_signature, bad_time, malformed };

  RefusedRequest(Reason reason, const std::string& what) : std::runtime_error(what), reason_(reason) {}
  [[nodiscard]] Reason reason() const noexcept { return reason_; }
  /// Returns the HTTP status to answer with. At 401 a relay waits, and loses no event.
  [[nodiscard]] int status() const noexcept { return reason_ == Reason::malformed ? 400 : 401; }

 private:
  Reason reason_;
};

/// Verifies a request as Standard Webhooks describes, and returns its CloudEvents: one in binary and structured mode,
/// any number in batch mode. Header names may have any letter case. Pass the body exactly as it came. Thread-safe.
/// Throws RefusedRequest, and ConfigError for secrets that are missing or invalid. Needs WAYBILL_WITH_HTTP.
[[nodiscard]] std::vector<WebhookEvent> receive(const std::map<std::string, std::string>& headers,
                                                std::string_view body, const ReceiveOptions& options);

}  // namespace waybill
