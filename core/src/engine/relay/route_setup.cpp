// Applies a store's rules to a relay, and prepares its routes for the watch on outages.

#include "engine/relay/route_setup.hpp"

#include "engine/flow/outage_note.hpp"
#include "engine/rules/ruled_options.hpp"

namespace waybill {

void follow_rules(IEventRepository& store, RelayOptions& options, std::span<RetryPolicy* const> policies,
                  const LogSink& log) {
  if (std::exchange(options.has_rules_applied, true)) return;
  const StoreRules rules = read_rules(store);
  const StoreTraits traits = store.store_traits();
  ClaimRequest& claim = options.claim;
  auto ordering = claim.ordering == Ordering::none ? std::optional(claim.ordering) : std::nullopt;
  auto dead_head = claim.dead_head == DeadHead::skip ? std::optional(claim.dead_head) : std::nullopt;
  apply_order_rules(rules, ordering, dead_head, traits, log);
  claim.ordering = ordering.value_or(claim.ordering);
  claim.dead_head = dead_head.value_or(claim.dead_head);
  if (options.smallest_batch == 0) apply_batch_rule(rules, traits, options.smallest_batch, claim.limit, {}, log);
  for (RetryPolicy* const policy : policies) apply_retry_rule(rules, traits, *policy, {}, log);
}

OutageWatch::Destination watched_destination(const Route& route, const RelayOptions& options) {
  OutageWatch::Destination watched{Outage::key_of_route(route.pattern), route.name, route.gate, route.pause_after};
  // If dead events are cancelled, a failing destination may leave no failed events behind. Taking that for its recovery
  // would let the next events die too.
  if (route.cancel_dead || !options.cancel_dead.empty()) return watched;
  watched.has_failed_events = [pattern = route.pattern](IEventRepository& store, const FailureUnit& unit, bool dead) {
    return has_failed_events(store, pattern, unit, dead);
  };
  return watched;
}

}  // namespace waybill
