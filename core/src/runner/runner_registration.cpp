// Registers a RelayRunner in the store's list of relays, and removes it at the end. Write-once relays read that list to
// find out whether another relay may take the same events.

#include "runner/runner_registration.hpp"

#include "runner/predecessors.hpp"
#include "write_once/shared.hpp"

namespace waybill {
namespace {

ListedRelay relay_list_entry_for_runner(const IEventRepository& store, const RunnerOptions& options,
                                        std::span<const Route> routes) {
  ListedRelay relay{.owner = options.relay.claim.owner,
                    .lease = options.relay.claim.lease,
                    .serves_subscriptions = false,
                    .partition_group = options.partition_group,
                    .partition_owner = options.partition_owner,
                    .ordering = options.relay.claim.ordering};
  for (const Route& route : routes) {
    const std::size_t at = std::min(relay.routes.size(), options.workers.size() - 1);
    relay.routes.push_back({route.name, route.pattern.to_string(), options.workers[at]});
  }
  if (const WriteOnce* once = store.write_once()) {
    relay.write_once = true;
    relay.partition_group = once->shared().options.group;
    relay.partition_owner = once->shared().options.owner;
  }
  return relay;
}

}  // namespace

RunnerRegistration::RunnerRegistration(IEventRepository& store, const RunnerOptions& options,
                                       std::span<const Route> routes, LogSink log)
    : store_(store),
      log_(std::move(log)),
      registration_(relay_list_entry_for_runner(store, options, routes), store.store_traits(), true) {
  free_partitions_of_dead_relays(store_, log_);
  if (registration_.must_be_listed()) register_or_renew();
  must_await_handover_ = needs_write_once_handover(store_, registration_);
  set_conflicting_relay_search(
      [this](IEventRepository& own) { return registration_.yields_to_conflicting_relay(own, log_); });
}

RunnerRegistration::~RunnerRegistration() {
  set_conflicting_relay_search({});
  try {
    registration_.unregister(store_);
  } catch (const std::exception&) {
    // The entry will count as lost.
  }
}

void RunnerRegistration::register_or_renew() try {
  (void)registration_.register_or_renew(store_, {});
} catch (const std::exception& error) {
  if (std::exchange(last_warning_, error.what()) != error.what())
    log_(LogLevel::warning, "showing this relay to others: " + last_warning_);
}

void RunnerRegistration::set_conflicting_relay_search(std::function<bool(IEventRepository&)> search) {
  if (const WriteOnce* once = store_.write_once())
    once->shared().set_default_conflicting_relay_search(std::move(search));
}

}  // namespace waybill
