#pragma once
// What people may do to a store's subscriptions: the rules that the command and the API share.

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <stdexcept>
#include <string>

#include "waybill/subscriptions.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill::cli {

/// How long the secret before a rotation signs beside the new one, unless somebody says.
inline constexpr Duration kSecretOverlap = std::chrono::hours{24};

/// The request is sound, but the store's subscriptions are not as it needs them.
class SubscriptionRefusal : public std::runtime_error {
 public:
  enum class Why { unknown, taken, configured };
  SubscriptionRefusal(Why why, const std::string& what) : std::runtime_error(what), why_(why) {}
  [[nodiscard]] Why why() const noexcept { return why_; }

 private:
  Why why_;
};

/// Throws SubscriptionRefusal, which names the nearest one.
[[nodiscard]] Subscription subscription_named(IEventRepository& store, const std::string& name);

/// The narrowest --allow-destination that covers a URL, whatever its path and options become.
[[nodiscard]] std::string glob_for_destination(const std::string& to);

/// Thread-confined, as its store is. Throws ConfigError for what can't be saved, and SubscriptionRefusal.
class SubscriptionManager {
 public:
  /// nullopt: a new one where one is due. "": none. Else one of the caller's own.
  using Secret = std::optional<std::string>;
  struct Saved {
    Subscription subscription{};
    bool changed{true};
    std::string secret{};  ///< if one was made: this is the one time that it is shown
  };

  /// `allowed` is nullptr where the destinations that relays allow are not known. All must outlive it.
  SubscriptionManager(IEventRepository& store, const TransportRegistry& transports, const AllowedDestinations* allowed)
      : store_(store), transports_(transports), allowed_(allowed) {}

  /// `fields`: as fields.hpp reads them.
  Saved add(const nlohmann::json& fields, const Secret& secret);
  Saved change(const std::string& name, const nlohmann::json& fields, const Secret& secret);
  /// Refuses while the last rotation's overlap lasts, unless `overlap` is 0.
  Saved rotate(const std::string& name, Duration overlap, const Secret& secret);
  /// One that is paused keeps its pause.
  Saved pause(const std::string& name, const std::string& by, const std::string& reason);
  Saved resume(const std::string& name, const std::string& by);
  Saved remove(const std::string& name);

 private:
  void require_sound_destination(const std::string& to) const;
  Saved edit(const std::string& name, const std::function<void(Subscription&)>& work);

  IEventRepository& store_;
  const TransportRegistry& transports_;
  const AllowedDestinations* allowed_;
};

/// Throws SubscriptionRefusal for one that stands in the configuration of relays.
void require_kept_in_store(const Subscription& subscription);

}  // namespace waybill::cli
