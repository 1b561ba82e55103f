#pragma once
// The rules by which an event is held up. The explanation of one event and the health of a store both go by them.

#include <optional>
#include <span>
#include <vector>

#include "waybill/detail/relay_list.hpp"
#include "waybill/health.hpp"
#include "waybill/partition_lease.hpp"

namespace waybill::subscribed {
struct Condition;
}

namespace waybill::admin {

/// So many events of each kind are read from the front of the backlog.
inline constexpr std::size_t kBacklogSampled = 1000;

/// What a store says of its relays and of the front of its backlog at one moment. Thread-confined.
class Situation {
 public:
  /// `routes` replaces the routes that the relays have recorded, unless it is empty. Throws StorageError.
  Situation(IEventRepository& store, std::vector<RouteState> routes);

  [[nodiscard]] Timestamp now() const noexcept { return now_; }
  [[nodiscard]] const std::vector<RouteState>& routes() const noexcept { return routes_; }
  [[nodiscard]] const std::vector<ListedRelay>& relays() const noexcept { return relays_; }
  /// Reads the front of the backlog at the first call.
  [[nodiscard]] const std::vector<Event>& sample();
  /// Returns nullptr if no route takes the event.
  [[nodiscard]] const RouteState* route_of(const Event& event) const;

  /// Returns whether a relay is known to run that has the route, or for nullptr one that serves subscriptions.
  [[nodiscard]] bool is_served(const RouteState* route) const;
  /// These look for relays that are not known so, by what they do to the store.
  [[nodiscard]] bool do_unlisted_relays_deliver();
  [[nodiscard]] bool does_unlisted_relay_serve(const SubscriptionStats& one) const;

  /// Explains an event in progress, as `in_progress` or `stale_lease`.
  [[nodiscard]] Explanation explain_lease(const Event& event) const;
  /// Explains in whose partition an event is, as `partition` or `stale_lease`, if its route has partitions.
  [[nodiscard]] std::optional<Explanation> explain_partition(const Event& event, const RouteState& route);
  /// Returns `stale_lease` if a relay that is gone holds deliveries of the subscription.
  [[nodiscard]] std::optional<Problem> stale_lease_of(const subscribed::Condition& subscription) const;
  /// Returns the earlier event of its aggregate that has to go first, if the route keeps order.
  [[nodiscard]] std::optional<Event> predecessor_of(const Event& event, const RouteState& route);
  /// Explains a wait for that event, as `blocked` or `behind`.
  [[nodiscard]] Explanation explain_order(const Event& predecessor) const;

  /// Adds up the problems `blocked` and `stale_lease` of the sample, for each of `destinations`, which are the routes.
  void add_holdups(std::span<const DestinationHealth> destinations, std::vector<Problem>& problems);
  /// Does the same for a subscription.
  void add_holdups(const subscribed::Condition& subscription, const DestinationHealth& destination,
                   std::vector<Problem>& problems) const;

 private:
  [[nodiscard]] const ListedRelay* relay_of(const std::string& owner) const;
  [[nodiscard]] bool is_abandoned(const ListedRelay* holder, const Lease& lease) const;
  [[nodiscard]] bool is_progress(std::optional<Timestamp> delivered, Timestamp waits_since) const;
  [[nodiscard]] bool blocks(const Event& predecessor) const;
  /// Returns the first dead events, if any event may wait for them, and tells if there may be more.
  [[nodiscard]] std::vector<Event> dead_heads(bool& may_lack_some);
  [[nodiscard]] std::vector<Event> retried_beyond_sample();
  /// Returns the first events that could go if this one of their aggregate did not block them.
  [[nodiscard]] std::vector<Event> blocked_behind(const Event& head);
  [[nodiscard]] const std::vector<PartitionLease::Holder>& partition_holders(const RouteState& route);

  IEventRepository& store_;
  Timestamp now_;
  std::vector<RouteState> routes_;
  std::vector<ListedRelay> relays_;
  std::optional<std::vector<Event>> sample_;
  std::map<const RouteState*, std::vector<PartitionLease::Holder>> partitions_;
};

/// Gives a route or a subscription the status `failing`, `down` or `paused` if its state says so.
[[nodiscard]] DestinationHealth with_status(DestinationHealth one);
/// Describes a route without asking who serves it, so the status is never `no_relay`.
[[nodiscard]] DestinationHealth destination_of(RouteState route, std::uint64_t backlog, Timestamp now);
/// Returns the problem `failing`, `down` or `paused`, if the destination or one of its endpoints is so.
[[nodiscard]] std::optional<Problem> outage_of(const DestinationHealth& one, Timestamp now);
/// Returns the explanation `rate`, if the destination has a rate that its backlog exceeds, or is for one event.
[[nodiscard]] std::optional<Explanation> rate_of(const DestinationHealth& one, bool is_for_event);
[[nodiscard]] Problem unroutable_problem(std::uint64_t events, const std::vector<ChannelBacklog>& backlog,
                                         const RouteFilter& routes, bool is_sampled);
[[nodiscard]] Problem table_problem(const Finding& finding);
/// Returns the problems `blocked` and `stale_lease` of these routes and of the subscriptions, for a relay's log.
[[nodiscard]] std::vector<Problem> find_holdups(IEventRepository& store, const std::vector<RouteState>& routes);

/// Returns a text like `1 event and 2 deliveries`.
[[nodiscard]] std::string owed_text(std::uint64_t events, std::uint64_t deliveries);
/// Returns a text like `failed 1 of 5 times`.
[[nodiscard]] std::string failures_text(const Event& event);
/// Returns the detail and the cure in one line.
[[nodiscard]] std::string with_cure(const Problem& problem);

}  // namespace waybill::admin
