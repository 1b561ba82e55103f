#pragma once
// Works out why events are not being delivered. Both explain_event() and read_health() use this code, so the
// explanation of one event never contradicts the health of the store.

#include <optional>
#include <span>
#include <vector>

#include "core/internal/partition_lease.hpp"
#include "core/internal/relay_list.hpp"
#include "waybill/health.hpp"

namespace waybill::subscribed {
struct SubscriptionHealth;
}

namespace waybill::admin {

/// The size of a sample of the backlog: this many events of each kind are read from its front.
inline constexpr std::size_t kBacklogSampleSize = 1000;

/// What a store says about its routes, its relays and the front of its backlog, with the questions that can be answered
/// from that. Thread-confined.
///
/// The caller usually runs in another process than the relays, so it can only infer their state from the store. A
/// backlog may have millions of events, so only a sample is read. A problem that may affect more events than were
/// counted has `is_sampled` set.
class StoreInspector {
 public:
  /// `routes` replaces the routes that the relays have recorded, unless it is empty. Throws StorageError.
  StoreInspector(IEventRepository& store, std::vector<RouteState> routes);

  [[nodiscard]] Timestamp now() const noexcept { return now_; }
  /// Returns the routes, with their next tries estimated for now().
  [[nodiscard]] const std::vector<RouteState>& routes() const noexcept { return routes_; }
  [[nodiscard]] const std::vector<ListedRelay>& relays() const noexcept { return relays_; }
  /// Returns the front of the backlog, which is read at the first call.
  [[nodiscard]] const std::vector<Event>& backlog_sample();
  /// Returns nullptr if no route takes the event.
  [[nodiscard]] const RouteState* route_of(const Event& event) const;

  /// Returns whether a relay is known to run that has the route, or for nullptr one that serves subscriptions.
  [[nodiscard]] bool has_relay(const RouteState* route) const;
  /// These two detect relays that are missing from the store's list of relays, by their leases and recent deliveries.
  [[nodiscard]] bool do_unlisted_relays_deliver();
  [[nodiscard]] bool does_unlisted_relay_serve(const SubscriptionStats& one) const;

  /// Returns the listed relay to which a lease's owner belongs, or nullptr.
  [[nodiscard]] const ListedRelay* relay_of_lease_owner(const std::string& owner) const;
  /// Returns since when an event of the route has been due, if its relay has touched none for a minute.
  [[nodiscard]] std::optional<Timestamp> stalled_since(const RouteState& route);

  /// Explains an event in progress, as `in_progress` or `stale_lease`.
  [[nodiscard]] Problem explain_lease(const Event& event) const;
  /// Explains in whose partition an event is, as `partition` or `stale_lease`, if its route has partitions.
  [[nodiscard]] std::optional<Problem> explain_partition(const Event& event, const RouteState& route);
  /// Returns `stale_lease` if a relay that is gone holds deliveries of the subscription.
  [[nodiscard]] std::optional<Problem> stale_lease_problem_of(const subscribed::SubscriptionHealth& subscription) const;
  /// Returns the earlier event of its aggregate that has to go first, if the route keeps order.
  [[nodiscard]] std::optional<Event> predecessor_of(const Event& event, const RouteState& route);
  /// Explains a wait for that event, as `blocked` or `behind`.
  [[nodiscard]] Problem explain_ordering_wait(const Event& predecessor) const;

  /// Adds the problems `blocked` and `stale_lease` that the sample shows, summed up for each route. `destinations` must
  /// match routes() in order.
  void add_blockage_problems(std::span<const DestinationHealth> destinations, std::vector<Problem>& problems);
  /// Adds the problems `blocked` and `stale_lease` of one subscription.
  void add_blockage_problems(const subscribed::SubscriptionHealth& subscription, const DestinationHealth& destination,
                             std::vector<Problem>& problems) const;

 private:
  [[nodiscard]] bool is_lease_abandoned(const ListedRelay* holder, const Lease& lease) const;
  [[nodiscard]] bool delivery_implies_unlisted_relay(std::optional<Timestamp> delivered, Timestamp waits_since) const;
  /// Returns whether an unfinished event is dead or not yet due, so that the events behind it can't expect to go soon.
  [[nodiscard]] bool is_blocker(const Event& predecessor) const;
  /// Returns the first dead events, if any route makes events wait for a dead one. Sets `may_lack_some` if there may be
  /// more.
  [[nodiscard]] std::vector<Event> read_blocking_dead_events(bool& may_lack_some);
  [[nodiscard]] std::vector<Event> retrying_events_beyond_sample();
  /// Returns the first events of the head's aggregate that could be delivered if `head` did not block them.
  [[nodiscard]] std::vector<Event> events_blocked_behind(const Event& head);
  [[nodiscard]] const std::vector<PartitionLease::Holder>& partition_holders(const RouteState& route);

  IEventRepository& store_;
  Timestamp now_;
  std::vector<RouteState> routes_;
  std::vector<ListedRelay> relays_;
  std::optional<std::vector<Event>> backlog_sample_;
  std::map<const RouteState*, std::vector<PartitionLease::Holder>> partition_holders_by_route_;
};

/// Returns whether the relay runs and delivers the route's events, which a standby does not.
[[nodiscard]] bool is_active_relay_of(const ListedRelay& relay, const RouteState& route);
/// Returns its name for a sentence, which says if it is a subscription.
[[nodiscard]] std::string destination_title(const DestinationHealth& one);
/// Gives a route or a subscription the status `failing`, `down` or `paused` if its state says so.
[[nodiscard]] DestinationHealth with_derived_status(DestinationHealth one);
/// Describes a route without asking who serves it, so the status is never `no_relay`.
[[nodiscard]] DestinationHealth destination_health_of(RouteState route, std::uint64_t backlog);
/// Returns the problem `failing`, `down` or `paused`, if the destination or one of its endpoints is so.
[[nodiscard]] std::optional<Problem> outage_problem_of(const DestinationHealth& one, Timestamp now);
/// Returns the explanation `rate` if the destination has a rate limit. Unless `is_for_event` is set, it does so only if
/// the backlog needs more than a second at that rate.
[[nodiscard]] std::optional<Problem> explain_rate_limit(const DestinationHealth& one, bool is_for_event);
/// Returns the explanation `resting` if the destination is up, and has the setting `every`.
[[nodiscard]] std::optional<Problem> explain_rest(const DestinationHealth& one);
[[nodiscard]] Problem unroutable_problem(std::uint64_t events, const std::vector<ChannelBacklog>& backlog,
                                         const RouteFilter& routes, bool is_sampled);
[[nodiscard]] Problem table_problem(const Finding& finding);
/// Returns the problems `blocked` and `stale_lease` of these routes and of the subscriptions, for a relay's log.
[[nodiscard]] std::vector<Problem> find_blockage_problems(IEventRepository& store,
                                                          const std::vector<RouteState>& routes);

/// Returns a text like `1 event and 2 deliveries`.
[[nodiscard]] std::string backlog_text(std::uint64_t events, std::uint64_t deliveries);
/// Returns a text like `failed 1 of 5 times`.
[[nodiscard]] std::string failures_text(const Event& event);

}  // namespace waybill::admin
