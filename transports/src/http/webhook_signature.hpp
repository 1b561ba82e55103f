#pragma once
// Signatures as Standard Webhooks 1.0.0 describes them.

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::transports {

/// SHA-256, as 64 hexadecimal digits.
[[nodiscard]] std::string digest_of(std::string_view text);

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
  [[nodiscard]] std::string sign(std::string_view id, std::chrono::seconds timestamp, std::string_view body) const;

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
  [[nodiscard]] bool verifies(std::string_view signatures, std::string_view id, std::string_view timestamp,
                              std::string_view body) const;

 private:
  std::vector<std::string> shared_;
  std::vector<std::string> public_;
};

}  // namespace waybill::transports
