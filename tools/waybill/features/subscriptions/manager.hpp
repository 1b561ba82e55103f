#pragma once
// The rules for adding and changing subscriptions, which the command and the API share.

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <stdexcept>
#include <string>

#include "waybill/admin.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/confined.hpp"

namespace waybill::cli {

/// Parses how long after a rotation the old secret still signs requests, beside the new one. The default is 24 hours.
/// Throws ConfigError.
[[nodiscard]] Duration parse_secret_overlap(const std::optional<std::string>& text);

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

  /// `allowed` is nullptr if the relays' --allow-destination is not known. The arguments must outlive the manager.
  /// With `takes_addresses`, the fields have the form of address.hpp.
  SubscriptionManager(IEventRepository& store, const TransportRegistry& transports, const AllowedDestinations* allowed,
                      bool takes_addresses = false)
      : store_(store), transports_(transports), allowed_destinations_(allowed), takes_addresses_(takes_addresses) {}

  /// See fields.hpp for the fields.
  SaveResult add(const nlohmann::json& fields, const Secret& secret);
  SaveResult change(const std::string& name, const nlohmann::json& fields, const Secret& secret);
  /// Replaces the secret, and lets the old one sign too for `overlap`. Refuses while the last rotation's overlap lasts,
  /// unless `overlap` is 0.
  SaveResult rotate(const std::string& name, Duration overlap, const Secret& secret);
  /// Pauses or resumes it.
  SaveResult pause_or_resume(const std::string& name, const DestinationCommand& command);
  SaveResult remove(const std::string& name);

 private:
  void require_allowed_destination(const std::string& to) const;
  SaveResult edit(const std::string& name, const std::function<void(Subscription&)>& work);

  IEventRepository& store_;
  const TransportRegistry& transports_;
  const AllowedDestinations* allowed_destinations_;
  bool takes_addresses_;
};

/// Throws SubscriptionRefusal if a relay's configuration file defines the subscription, since it can't be changed here.
void require_not_from_config_file(const Subscription& subscription);

}  // namespace waybill::cli
