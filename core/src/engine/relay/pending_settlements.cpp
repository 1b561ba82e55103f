// The settlements that need no outcome of a delivery, and the rules that all settlements share.

#include "engine/relay/pending_settlements.hpp"

#include <algorithm>

#include "engine/flow/failure.hpp"

namespace waybill {
namespace {

bool any_glob_matches(const std::vector<std::string>& globs, std::string_view text) {
  return std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) { return glob_match(glob, text); });
}

}  // namespace

void PendingSettlements::add(Settlement settlement, const Route* route, const std::string& event_type) {
  settlements.push_back(std::move(settlement));
  event_infos.push_back({route, event_type});
}

// The due time stays, so that a scheduled or retried event keeps its place in the order.
void PendingSettlements::release(const Event& event) {
  add(Settlement{token_of(event), Command::release, event.next_retry_time, {}, false}, nullptr, event.event_type);
  ++counts.released;
}

bool is_critical(const RelayOptions& options, std::string_view event_type) {
  return any_glob_matches(options.critical, event_type);
}

bool cancels_dead_event(const RelayOptions& options, const Route* route, std::string_view event_type) {
  return ((route != nullptr && route->cancel_dead) || any_glob_matches(options.cancel_dead, event_type)) &&
         !is_critical(options, event_type);
}

std::int32_t attempt_limit(const Route& route, const StoreTraits& store, std::int64_t id, std::int32_t stored) {
  const bool is_set =
      store.has_own_attempt_limit || store.former_default_attempts.limit_of(id, stored) != kDefaultAttempts;
  return is_set ? stored : route.retry.attempt_limit();
}

void settle_expired_lease(const ExpiredLease& lease, const Route* route, const RelayOptions& options, Timestamp now,
                          PendingSettlements& done) {
  Settlement settlement{lease.token, Command::expire, now, std::string(kLeaseExpired),
                        cancels_dead_event(options, route, lease.event_type)};
  if (std::int64_t{lease.retry_count} + 1 >= lease.max_retry_count) settlement.next_retry_time.reset();
  done.add(std::move(settlement), route, lease.event_type);
}

}  // namespace waybill
