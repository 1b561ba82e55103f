// Decides when a route stands by, and when it takes over. See standby.hpp.

#include "engine/control/standby.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/pacer.hpp"
#include "core/internal/relay_list.hpp"
#include "engine/control/relay_conflicts.hpp"
#include "engine/control/relay_registration.hpp"

namespace waybill {
namespace {

/// A holder leaves the list for a moment when it reloads its configuration or follows new rules, and must not lose its
/// events by that.
constexpr Duration kTakeoverDelay = std::chrono::seconds{3};
/// After an outage of the store or a step of its clock, every relay looks lost until it has renewed its entry. So a
/// holder that is only silent counts until this relay has itself watched it miss its renewals for so long.
constexpr Duration kSilenceToWatch = 2 * RelayRegistration::kEntryRenewalInterval;

}  // namespace

Standby::Standby(Routes routes, LogSink log)
    : routes_(std::move(routes)), log_(std::move(log)), watches_(routes_.gates.size()) {}

ListedRelay Standby::decide(ListedRelay own, const std::vector<ListedRelay>& list) {
  const Duration now = steady_time();
  const bool has_looked_away = !looked_at_ || now - *looked_at_ >= kSilenceToWatch * 2 / 3;
  looked_at_ = now;
  for (std::size_t at = 0; at < watches_.size(); ++at) {
    Watch& watch = watches_[at];
    watch.holder.clear();
    std::optional<Timestamp> renewed;
    for (const ListedRelay& other : list) {
      const ListedRoute* theirs =
          other.id == own.id || other.is_dead ? nullptr : diverging_route(own, own.routes[at], other);
      if (theirs == nullptr) continue;
      renewed = std::max(renewed, std::optional(other.seen.value_or(other.started)));
      if (!other.running || !watch.holder.empty()) continue;
      watch.holder = describe_holder(other, *theirs);
      watch.is_replica = is_replica_of(own.routes[at], *theirs);
    }
    if (has_looked_away || !watch.holder.empty()) watch.held_at = now;
    if (has_looked_away || (renewed && *renewed != watch.renewed)) watch.renewal_seen_at = now;
    watch.renewed = renewed.value_or(watch.renewed);
    const bool may_come_back =
        now - watch.held_at < kTakeoverDelay || (renewed && now - watch.renewal_seen_at < kSilenceToWatch);
    own.routes[at].stands_by = !watch.holder.empty() || (routes_.gates[at]->stands_by() && may_come_back);
  }
  return own;
}

void Standby::apply(const ListedRelay& decided) {
  const bool takes_over = frees_a_route(decided);
  for (std::size_t at = 0; at < watches_.size(); ++at) {
    const ListedRoute& route = decided.routes[at];
    if (route.stands_by == routes_.gates[at]->stands_by()) continue;
    routes_.gates[at]->set_standing_by(route.stands_by);
    if (route.stands_by && watches_[at].is_replica)
      log_(LogLevel::info, "follows on the route " + name_of(route) + ": " + watches_[at].holder);
    else if (route.stands_by)
      log_(LogLevel::warning,
           "stands by for the route " + name_of(route) + ": " + watches_[at].holder + " -> " + kCureForDivergingRoutes);
    else
      log_(LogLevel::info, "takes over the route " + name_of(route));
  }
  if (takes_over) routes_.on_takeover();
}

bool Standby::stands_by() const {
  return std::any_of(routes_.gates.begin(), routes_.gates.end(), [](const auto& gate) { return gate->stands_by(); });
}

bool Standby::frees_a_route(const ListedRelay& decided) const {
  for (std::size_t at = 0; at < watches_.size(); ++at)
    if (routes_.gates[at]->stands_by() && !decided.routes[at].stands_by) return true;
  return false;
}

std::string Standby::reason() const {
  const auto held =
      std::find_if(watches_.begin(), watches_.end(), [](const Watch& one) { return !one.holder.empty(); });
  return held == watches_.end() ? "" : held->holder;
}

}  // namespace waybill
