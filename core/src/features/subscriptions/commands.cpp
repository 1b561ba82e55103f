// Finds a subscription by the name that an operator has given, and pauses, resumes or probes it. The command is written
// into the subscription's definition, where each relay finds it.

#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/subscription_commands.hpp"
#include "core/internal/wording.hpp"
#include "transaction.hpp"
#include "waybill/health.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/url.hpp"

namespace waybill {

std::vector<std::string> subscription_names(IEventRepository& store) {
  std::vector<std::string> names;
  if (has_readable_subscriptions(store))
    for (const Subscription& one : Subscriptions{store}.all()) names.push_back(one.name);
  return names;
}

Subscription require_subscription(IEventRepository& store, const std::string& name) {
  if (std::optional<Subscription> found = Subscriptions{store}.find(name)) return *std::move(found);
  throw ConfigError("there is no subscription '" + redact_url(name) + "'; " +
                    name_advice(name, subscription_names(store)));
}

CommandedDestination command_subscription(IEventRepository& store, const std::string& name,
                                          const DestinationCommand& command) {
  require_short_reason(command);
  if (command.kind == DestinationCommand::Kind::resume)
    return {name, {}, Subscriptions{store}.resume(name, command.by)};
  CommandedDestination result;
  subscribed::Catalog catalog;
  subscribed::write_txn(store, catalog, [&](subscribed::Transaction& txn) {
    subscribed::SubscriptionDefinition one = catalog.get(name);
    std::optional<Subscription::Pause>& paused = one.subscription.paused;
    const subscribed::SubscriptionProgress* progress = txn.progress(one.id);
    // The members are the name, no pattern, `changed` and `down`. Neither `pause` nor `try` changes a paused one.
    result = {
        name,
        {},
        !paused,
        progress != nullptr && (progress->down_since || progress->failing_since || progress->endpoints_paused > 0)};
    if (!paused && command.kind == DestinationCommand::Kind::pause)
      paused = {txn.now, printable_line(command.by), printable_line(command.reason)};
    if (paused) result.paused = Pause{*paused};
    if (!result.changed) return;
    if (!paused) ++one.probe_request_count;
    txn.save_definition(one);
  });
  return result;
}

}  // namespace waybill
