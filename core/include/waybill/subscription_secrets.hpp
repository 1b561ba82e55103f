#pragma once
// Making, setting and rotating the secret with which a subscription's webhooks are signed. These functions change a
// value; save it with Subscriptions::add(), or call them within Subscriptions::change().

#include <cstdint>
#include <functional>
#include <string>

#include "waybill/subscription.hpp"

namespace waybill {

/// Returns `whsec_` and 33 random bytes in base64. `random` must be fit for keys, as std::random_device is on Linux.
/// The lowest six bits of each result are used.
[[nodiscard]] std::string new_webhook_secret(const std::function<std::uint32_t()>& random);

/// Replaces the current secret at once. The one before the last rotation goes on signing for its time. An empty secret
/// ends all signing. Throws ConfigError, and changes nothing, unless the subscription is a webhook and the secret is
/// `whsec_` and 24 to 64 bytes in base64.
void set_webhook_secret(Subscription& subscription, std::string secret);

/// Makes `secret` the current one, and lets the former sign beside it for `overlap` from `now`, the store's time.
/// Repeating the call changes nothing. Throws as set_webhook_secret(), for an empty secret or a negative overlap, and
/// while the last rotation's overlap lasts. An overlap of 0 is always allowed, and ends all former secrets.
void rotate_webhook_secret(Subscription& subscription, std::string secret, Duration overlap, Timestamp now);

}  // namespace waybill
