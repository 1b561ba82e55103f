#pragma once
// Signatures as Standard Webhooks 1.0.0 describes them.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace waybill::transports {

/// SHA-256, as 64 hexadecimal digits.
[[nodiscard]] std::string digest_of(std::string_view text);

/// Returns what the header webhook-signature signs.
[[nodiscard]] std::string signed_request(std::string_view id, std::string_view timestamp, std::string_view body);
/// Standard Webhooks signs no further header. But a request that is sent again with another origin would count as
/// another event, so the origin has a signature of its own, in this header.
inline constexpr std::string_view kOriginSignatureHeader = "Waybill-Origin-Signature";
/// Returns what that header signs. `signatures` is the value of webhook-signature, which ties it to one request.
[[nodiscard]] std::string signed_origin(std::string_view origin, std::string_view signatures);

/// Several secrets sign side by side while one replaces another. Immutable, thread-compatible.
class WebhookSigner {
 public:
  /// `whsec_` and base64 of 24 to 64 bytes: HMAC-SHA256. `whsk_` and base64 of an ed25519 private key (32 bytes, or 64
  /// with the public key behind): ed25519. Throws ConfigError, which never holds the secret.
  explicit WebhookSigner(const std::vector<std::string>& secrets);
  ~WebhookSigner();
  WebhookSigner(WebhookSigner&&) noexcept;
  WebhookSigner& operator=(WebhookSigner&&) noexcept;

  [[nodiscard]] bool empty() const noexcept { return keys_.empty(); }
  /// The value of the header webhook-signature: `v1,BASE64` or `v1a,BASE64` for each secret, blanks between them.
  [[nodiscard]] std::string sign(const std::string& content) const;

 private:
  struct Key;
  std::vector<Key> keys_;
};

/// Immutable.
class WebhookVerifier {
 public:
  /// Takes `whsec_` secrets and `whpk_` public keys, and skips blank ones. Throws ConfigError, which never holds a
  /// secret, for any other text and if none is left.
  explicit WebhookVerifier(const std::vector<std::string>& secrets);

  /// Returns whether one of the `signatures`, which is the value of webhook-signature, was made with one of the keys.
  [[nodiscard]] bool verifies(std::string_view signatures, std::string_view content) const;

 private:
  std::vector<std::string> shared_;
  std::vector<std::string> public_;
};

}  // namespace waybill::transports
