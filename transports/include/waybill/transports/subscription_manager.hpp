#pragma once
// Adds and changes subscriptions as `waybill subscriptions` and the HTTP API do, which both call it. Unlike the plain
// class Subscriptions, it checks a destination before it saves it, and gives a webhook a signing secret. See
// docs/concepts/subscriptions.md.

#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "waybill/admin.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill {

/// SubscriptionRefusal is thrown for a valid request that does not fit the store's subscriptions.
class SubscriptionRefusal : public std::runtime_error {
 public:
  enum class Reason { not_found, name_taken, from_config_file };
  SubscriptionRefusal(Reason why, const std::string& what) : std::runtime_error(what), reason_(why) {}
  [[nodiscard]] Reason reason() const noexcept { return reason_; }

 private:
  Reason reason_;
};

/// Returns the subscription. For an unknown name it throws SubscriptionRefusal, which suggests the most similar one.
[[nodiscard]] Subscription subscription_named(IEventRepository& store, const std::string& name);

/// Returns the narrowest --allow-destination that covers a URL, whatever its path and options become.
[[nodiscard]] std::string glob_for_destination(const std::string& to);

/// Thread-confined, as its store is. Throws ConfigError for what can't be saved, and SubscriptionRefusal.
class SubscriptionManager {
 public:
  /// The secret that signs a webhook's requests. If it is unset, one is generated where it is needed. An empty one
  /// means that nothing is signed.
  using Secret = std::optional<std::string>;
  struct SaveResult {
    Subscription subscription{};
    bool changed{true};
    std::string generated_secret{};  ///< The secret is set if one was made, and is never shown again.
  };

  /// Takes the transports of this build. The store must outlive the manager.
  explicit SubscriptionManager(IEventRepository& store);
  /// With `allowed`, which is what the relays allow, it refuses any other destination.
  SubscriptionManager(IEventRepository& store, TransportRegistry transports, std::optional<AllowedDestinations> allowed)
      : store_(store), transports_(std::move(transports)), allowed_destinations_(std::move(allowed)) {}

  /// Without `secret`, it keeps Subscription::secret, or makes one for a webhook that has none.
  SaveResult add(Subscription subscription, SubscriptionStart start = {}, const Secret& secret = {});
  /// Applies `edit`, perhaps more than once. The secret stays, unless one is given or the destination becomes or ceases
  /// to be a webhook.
  SaveResult change(const std::string& name, const std::function<void(Subscription&)>& edit, const Secret& secret = {});
  /// Replaces the secret, and lets the old one sign too for `overlap`. Refuses while the last rotation's overlap lasts,
  /// unless `overlap` is 0.
  SaveResult rotate(const std::string& name, Duration overlap, const Secret& secret = {});
  /// Pauses or resumes it.
  SaveResult pause_or_resume(const std::string& name, const DestinationCommand& command);
  SaveResult remove(const std::string& name);

 private:
  void require_allowed_destination(const std::string& to) const;
  SaveResult save(const std::string& name, const std::function<void(Subscription&)>& work);

  IEventRepository& store_;
  TransportRegistry transports_;
  std::optional<AllowedDestinations> allowed_destinations_;
};

/// Throws SubscriptionRefusal if a relay's configuration file defines the subscription, since it can't be changed here.
void require_not_from_config_file(const Subscription& subscription);

}  // namespace waybill
