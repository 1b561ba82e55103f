// Adds, changes and removes subscriptions and rotates their secrets.
//
// A webhook's secret signs its requests. An argument of the type Secret has three meanings: unset, so that one is
// generated where it is needed; empty, so that nothing is signed; or the secret to use. Only a generated secret is
// returned in SaveResult::generated_secret, to be shown once.

#include "waybill/transports/subscription_manager.hpp"

#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "core/internal/addresses.hpp"
#include "core/internal/subscription_commands.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/subscription_secrets.hpp"

namespace waybill {
namespace {

std::string generate_secret() {
  return new_webhook_secret([] {
    std::uint32_t random = 0;
    if (::getentropy(&random, sizeof random) != 0)
      throw std::system_error(errno, std::generic_category(), "can't make a secret");
    return random;
  });
}

void require_address_valid_for_store(const TransportRegistry& transports, const IEventRepository& store,
                                     const std::string& to) {
  detail::require_address("to: this address", store.store_traits().fixed_fields,
                          [&](const Event& event) { transports.check_address(to, event); });
}

/// Reduces a destination to what the narrowest --allow-destination has to name: its server, or its program.
Url destination_base_url(const std::string& to) {
  const Url url = Url::parse(to);
  Url place;
  place.scheme = url.scheme;
  place.has_authority = url.has_authority;
  place.host = url.host;
  place.port = url.port;
  if (url.host.empty()) place.path = url.path;  // The path names a program, whereas a host's path may be secret.
  return place;
}

}  // namespace

Subscription subscription_named(IEventRepository& store, const std::string& name) {
  try {
    return require_subscription(store, name);
  } catch (const ConfigError& error) {
    throw SubscriptionRefusal(SubscriptionRefusal::Reason::not_found, error.what());
  }
}

void require_not_from_config_file(const Subscription& subscription) {
  if (subscription.configured)
    throw SubscriptionRefusal(SubscriptionRefusal::Reason::from_config_file,
                              subscription.name +
                                  " is defined in the configuration of its relays, and only they know " +
                                  "its destination; from here it can be paused, replayed and removed");
}

std::string glob_for_destination(const std::string& to) { return destination_base_url(to).redacted(); }

SubscriptionManager::SubscriptionManager(IEventRepository& store) : store_(store), transports_("transport") {
  register_builtin_transports(transports_);
}

void SubscriptionManager::require_allowed_destination(const std::string& to) const {
  check_confined(transports_, to, allowed_destinations_ ? &*allowed_destinations_ : nullptr);
  // Without an allow list, check_confined() has checked only the URL's form and options.
  if (allowed_destinations_) return;
  // No relay would ever deliver to a destination that not even its own glob allows.
  try {
    const AllowedDestinations own{{destination_base_url(to).to_string()}};
    check_confined(transports_, to, &own);
  } catch (const ConfigError& error) {
    std::rethrow_exception(detail::with_message_prefix("to: no --allow-destination could allow it: ", error));
  }
}

SubscriptionManager::SaveResult SubscriptionManager::add(Subscription subscription, SubscriptionStart start,
                                                         const Secret& secret) {
  require_valid(subscription);
  require_allowed_destination(subscription.to);
  require_address_valid_for_store(transports_, store_, subscription.to);
  const std::string made = !secret && subscription.secret.empty() && subscription.is_webhook() ? generate_secret() : "";
  set_webhook_secret(subscription, secret.value_or(made.empty() ? subscription.secret : made));
  if (!Subscriptions{store_}.add(subscription, start))
    throw SubscriptionRefusal(SubscriptionRefusal::Reason::name_taken,
                              "there is a subscription '" + subscription.name + "' already; change or remove it");
  return {std::move(subscription), true, made};
}

// Lets `work` change the stored subscription, and reports whether it did. For an unknown name, subscription_named()
// throws the refusal.
SubscriptionManager::SaveResult SubscriptionManager::save(const std::string& name,
                                                          const std::function<void(Subscription&)>& work) {
  SaveResult saved;
  const bool found = Subscriptions{store_}.change(name, [&](Subscription& subscription) {
    const Subscription before = subscription;
    work(subscription);
    saved = {subscription, subscription != before};
  });
  return found ? saved : SaveResult{subscription_named(store_, name), false};
}

SubscriptionManager::SaveResult SubscriptionManager::change(const std::string& name,
                                                            const std::function<void(Subscription&)>& edit,
                                                            const Secret& secret) {
  std::string made;
  SaveResult saved = save(name, [&](Subscription& subscription) {
    require_not_from_config_file(subscription);
    const bool was_webhook = subscription.is_webhook();
    const std::string former_url = subscription.to;
    edit(subscription);
    require_valid(subscription);
    require_allowed_destination(subscription.to);
    if (subscription.to != former_url) require_address_valid_for_store(transports_, store_, subscription.to);
    made = !secret && !was_webhook && subscription.is_webhook() ? generate_secret() : "";
    if (secret || was_webhook != subscription.is_webhook()) set_webhook_secret(subscription, secret.value_or(made));
  });
  saved.generated_secret = made;
  return saved;
}

SubscriptionManager::SaveResult SubscriptionManager::rotate(const std::string& name, Duration overlap,
                                                            const Secret& secret) {
  const std::string next = secret ? *secret : generate_secret();
  const Timestamp now = store_.now();
  SaveResult saved = save(name, [&](Subscription& subscription) {
    require_not_from_config_file(subscription);
    rotate_webhook_secret(subscription, next, overlap, now);
  });
  if (!secret) saved.generated_secret = next;
  return saved;
}

SubscriptionManager::SaveResult SubscriptionManager::pause_or_resume(const std::string& name,
                                                                     const DestinationCommand& command) {
  SaveResult saved{subscription_named(store_, name)};
  const CommandedDestination result = command_subscription(store_, name, command);
  saved.subscription.paused = result.paused;
  saved.changed = result.changed;
  return saved;
}

SubscriptionManager::SaveResult SubscriptionManager::remove(const std::string& name) {
  SaveResult saved{subscription_named(store_, name)};
  saved.changed = Subscriptions{store_}.remove(name);
  return saved;
}

}  // namespace waybill
