// Generates, validates and rotates the secrets with which a subscription's webhooks are signed. After a rotation, the
// old secret goes on signing for an "overlap", so that the receiver has time to switch.

#include <algorithm>
#include <utility>

#include "core/internal/wording.hpp"
#include "waybill/error.hpp"
#include "waybill/subscription_secrets.hpp"

namespace waybill {
namespace {

constexpr std::string_view kSecretPrefix = "whsec_";
constexpr std::string_view kSecretBase64Alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
constexpr int kNewSecretBase64Length = 44;  // They make 33 bytes, which need no padding.

/// Throws ConfigError unless the secret has the form that a relay needs to open the destination.
void require_signing_secret(std::string_view secret) {
  const std::string_view coded = secret.substr(std::min(secret.size(), kSecretPrefix.size()));
  const std::string_view digits = coded.substr(0, coded.find_last_not_of('=') + 1);
  const std::size_t bytes = digits.size() * 6 / 8;
  if (!secret.starts_with(kSecretPrefix) || coded.size() % 4 != 0 || coded.size() - digits.size() > 2 ||
      digits.find_first_not_of(kSecretBase64Alphabet) != std::string_view::npos || bytes < 24 || bytes > 64)
    throw ConfigError("secret: must be whsec_ and 24 to 64 bytes in base64");
}

void retire_old_secret(Subscription& subscription) {
  subscription.old_secret.clear();
  subscription.old_secret_until = {};
}

/// Refuses a rotation while the previous one still overlaps. At most two secrets sign, and Waybill can't know which of
/// them the receiver has.
void require_old_secret_expired(const Subscription& subscription, Timestamp now) {
  if (subscription.old_secret.empty() || subscription.old_secret_until <= now) return;
  throw ConfigError("overlap: the secret before the last rotation signs until " +
                    format_short(subscription.old_secret_until) +
                    " UTC, and another rotation would end that. Wait until then. If the newest secret was lost, "
                    "change the subscription to one of your own (--secret-file), which leaves the old one signing. An "
                    "overlap of 0s ends both at once");
}

}  // namespace

std::string new_webhook_secret(const std::function<std::uint32_t()>& random) {
  std::string secret{kSecretPrefix};
  for (int digit = 0; digit < kNewSecretBase64Length; ++digit)
    secret += kSecretBase64Alphabet[random() % kSecretBase64Alphabet.size()];
  return secret;
}

void set_webhook_secret(Subscription& subscription, std::string secret) {
  if (!secret.empty() && !subscription.is_webhook()) throw ConfigError("secret: only http and https are signed");
  if (!secret.empty()) require_signing_secret(secret);
  // In other cases the old secret goes on signing for the time that its rotation has promised.
  if (secret.empty() || secret == subscription.old_secret) retire_old_secret(subscription);
  subscription.secret = std::move(secret);
}

void rotate_webhook_secret(Subscription& subscription, std::string secret, Duration overlap, Timestamp now) {
  if (secret.empty()) throw ConfigError("secret: a rotation needs one; a change takes it away");
  if (overlap < Duration{0}) throw ConfigError("overlap: must not be negative");
  const std::string old = subscription.secret;
  if (old == secret) return;  // A repeated request must not end the overlap.
  if (overlap > Duration{0}) require_old_secret_expired(subscription, now);
  set_webhook_secret(subscription, std::move(secret));
  retire_old_secret(subscription);
  if (old.empty() || overlap == Duration{0}) return;
  subscription.old_secret = old;
  subscription.old_secret_until = now + overlap;
}

}  // namespace waybill
