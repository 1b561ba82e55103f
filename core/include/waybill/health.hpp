#pragma once
// How a store's sources, routes and subscriptions are doing, and what is stuck. `waybill stats`, `check`, `doctor` and
// the dashboard all show this. It is read from what relays have recorded, so no destination is contacted.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/route_state.hpp"
#include "waybill/rules.hpp"
#include "waybill/source_state.hpp"
#include "waybill/subscription.hpp"

namespace waybill {

/// Holds the numbers that take long to count in a large store, so that a caller may count them less often.
struct StoreCounts {
  Timestamp time{};  ///< They were counted at this time of the store's clock.
  Stats stats{};
  Backlog backlog{};
  std::vector<ChannelBacklog> by_channel{};
  std::vector<SubscriptionStats> subscriptions{};
  std::vector<Finding> findings{};  ///< Problems that other programs' writes cause. count_store() leaves this empty.
  bool is_sampled{false};           ///< `by_channel` counts only the first part of the backlog.
};

/// Counts a store. `request` narrows StoreCounts::stats only. Throws StorageError.
[[nodiscard]] StoreCounts count_store(IEventRepository& store, const StatsRequest& request = {});
/// Counts only what is unfinished or dead, which on a large backlog is several times as quick. Finished events count as
/// 0, and `by_channel` may be sampled and has no scheduled events. Throws StorageError.
[[nodiscard]] StoreCounts count_unfinished(IEventRepository& store);
/// Renews `backlog` and `by_channel`, which are the quick part of count_store(). Throws StorageError.
void count_backlog(IEventRepository& store, StoreCounts& counts);
/// Reads anew which subscriptions there are and how their destinations are doing, and keeps their counted backlogs. The
/// cost does not grow with those. Throws StorageError.
void renew_subscriptions(IEventRepository& store, StoreCounts& counts);
/// Returns whether the store has subscriptions that its account may read. An account for monitoring may have been
/// granted the events alone. Throws StorageError.
[[nodiscard]] bool has_readable_subscriptions(IEventRepository& store);

/// Describes a route or a subscription.
struct DestinationHealth {
  /// The last one that applies is the destination's status.
  enum class Status {
    up,
    stalled,  ///< Events have waited for a minute, and none has arrived meanwhile. A problem says what is known.
    failing,  ///< It can be reached, but the last three or more events have failed, and none was delivered since.
    /// No relay is seen that would deliver to it. A RelayService is seen while it runs. A relay on a device, a short
    /// drain and a RelayRunner are seen only while they hold leases or work through a backlog.
    no_relay,
    down,
    paused,  ///< An operator has paused it, or Waybill has because of `pause_after`.
  };
  bool is_subscription{false};
  std::string name{};  ///< The subscription's name, or the route's pattern and name or server.
  std::string key{};  ///< The key is the subscription's name or the route's pattern, by which it is paused and resumed.
  Status status{Status::up};
  std::uint64_t backlog{0};  ///< The unfinished events or deliveries, without the dead and the scheduled ones.
  DestinationState state{};
  std::optional<Pause> paused{};
  std::string label{};                ///< The label is that of a route which has one.
  std::string rate{};                 ///< The rate limit, as in `100/s`, is empty if there is none.
  std::optional<Timestamp> oldest{};  ///< Its backlog has waited since then. read_health() sets it.
  std::string oldest_event{};         ///< The number of the event that has waited so long, if it is a route's.
  std::uint64_t expired{0};           ///< The number of events or deliveries that have expired by its max_age.
  std::uint64_t scheduled{0};         ///< The number of events or deliveries that are scheduled for later.
  Duration every{0};                  ///< It rests for so long between its rounds, which adds to all limits of age.
};
/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(DestinationHealth::Status status) noexcept;
/// Returns a text like `up`, `no relay seen` or `down since 2026-11-30 17:38:00`.
[[nodiscard]] std::string status_text(const DestinationHealth& destination);
/// Returns words such as `limited to 4 at once: requests queue up`.
[[nodiscard]] std::string limit_text(const EndpointLimit& limit);
/// Describes a subscription by its statistics alone. They do not tell who runs, so the status is never `no_relay`.
[[nodiscard]] DestinationHealth destination_of(const SubscriptionStats& one);

/// Describes one reason why events do not move. The kinds from `not_due` on are no faults: see is_fault().
struct Problem {
  enum class Kind {
    no_relay,        ///< Events are due, and no relay is seen that would deliver them.
    relay_lost,      ///< A relay has ended without signing off, and no other has started since.
    down,            ///< A destination or some of its endpoints are down, whether or not Waybill has paused it.
    paused,          ///< An operator has paused a destination.
    dead,            ///< Events, or the deliveries of one subscription, are not tried again by themselves.
    source_failing,  ///< A source takes nothing, or nothing from a part of its messages.
    source_lagging,  ///< A source is behind by a minute or more.
    relay_conflict,  ///< A relay stands by for another one with another destination, or they differ in order.
    blocked,         ///< Events wait behind one of their aggregate that is dead, or waits for a time.
    stale_lease,     ///< A relay that seems to be gone holds events, their partition or a subscription, `until` then.
    no_route,        ///< No route takes the events.
    table,           ///< Another program's changes or rows keep events from being delivered properly.
    lost,            ///< Events or messages were dropped or lost lately.
    failing,         ///< A destination can be reached, but takes no events.
    source_unread,   ///< Nobody has read a source of the store for a minute or more.
    overdue,         ///< A destination's backlog is five minutes old or more, and no other fault says why.
    relay_failing,   ///< A relay runs, but its store keeps answering it with an error.
    suspect,         ///< One or two events have failed for a minute or more, and no other has arrived there since.
    retention,       ///< Finished events are still there long after they should have been purged or archived.
    stalled,         ///< Events have been due for a minute, and the relay that is listed for them has touched none.
    not_due,         ///< The event is scheduled, or waits for its next attempt.
    behind,          ///< An earlier event of its aggregate has to go first, and is due.
    in_progress,     ///< A relay is delivering the event.
    partition,       ///< Only the relay that holds the event's partition takes it.
    rate,            ///< The destination takes events no faster than its rate.
    resting,         ///< The destination sends in rounds, and the event waits for the next one.
    queued,          ///< The event is due, and nothing else is known to hold it.
  };
  Kind kind{Kind::down};
  std::string name{};  ///< The name of the destination, relay or source, or empty if the whole store is meant.
  std::optional<DestinationHealth> destination{};
  std::optional<Timestamp> since{};  ///< The time is not set when the beginning is unknown.
  /// The number of events that wait or are dead. For a source, they wait at the broker.
  std::uint64_t events{0};
  std::uint64_t deliveries{0};       ///< The number of deliveries to subscriptions that wait or are dead.
  std::string reason{};              ///< The reason is the last error, or the reason given for a pause.
  std::string detail{};              ///< The detail says all of the above in one English sentence.
  std::optional<Timestamp> until{};  ///< The time is set if the reason ends by itself, or is looked at again then.
  /// The number is that of the event which others wait for, or of the event that is explained if the cure names it.
  std::string event_no{};
  std::string holder{};    ///< The holder is the relay that has the lease or the partition.
  std::string advice{};    ///< The advice is that of a finding or a conflict. cure_for() has one for every kind.
  bool is_sampled{false};  ///< Only the front of the backlog was looked at, so there may be more than `events`.
};
[[nodiscard]] constexpr bool is_fault(Problem::Kind kind) noexcept { return kind < Problem::Kind::not_due; }
/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(Problem::Kind kind) noexcept;

/// Describes a store as a whole.
struct StoreHealth {
  std::vector<DestinationHealth> routes{};         ///< The list is empty if no relay has run yet.
  std::vector<DestinationHealth> subscriptions{};  ///< They are in the order of StoreCounts::subscriptions.
  /// The number of events that match no route. It is not set without routes.
  std::optional<std::uint64_t> unroutable{};
  std::size_t relays{0};            ///< The number of relays that are listed as running.
  std::vector<Problem> problems{};  ///< The list is empty if nothing is stuck.
  std::vector<Problem> waits{};     ///< Destinations wait for these reasons too, which are no faults.
  std::vector<SourceState> sources{};
  StoreRules rules{};
};

/// Reads the present state of destinations, relays and sources, which costs little in a store of any size. `routes`
/// replaces the routes that the relays have recorded, unless it is empty. Throws StorageError.
[[nodiscard]] StoreHealth read_health(IEventRepository& store, const StoreCounts& counts,
                                      std::vector<RouteState> routes = {});
/// Does the same, and expects the sources of these names to be read, beside those that the store remembers.
[[nodiscard]] StoreHealth read_health(IEventRepository& store, const StoreCounts& counts,
                                      std::vector<RouteState> routes, std::span<const std::string> sources);
/// Returns the problems `overdue` for a threshold of the caller's. read_health() includes those for five minutes.
[[nodiscard]] std::vector<Problem> overdue_problems(const StoreHealth& health, Duration age, Timestamp now);
/// Describes a source that is unread, lagging or failing, however briefly. read_health() includes the faults.
[[nodiscard]] Problem problem_of(const SourceState& source, Timestamp now);

/// Returns why events wait for one of the health's destinations, the faults first.
[[nodiscard]] std::vector<Problem> explain_destination(const StoreHealth& health, const DestinationHealth& destination);
/// Returns why the event has not arrived: for its route, and then for each subscription, which is then the
/// explanation's destination. Only an event that has nothing more to come has no explanation. The cost does not grow
/// with the store. `findings` saves asking for writer_findings(). Throws StorageError.
[[nodiscard]] std::vector<Problem> explain_event(IEventRepository& store, const Event& event,
                                                 const std::vector<Finding>* findings = nullptr);

/// Returns the problems of the kind `lost` from the last `period`, the latest first. read_health() includes a day's.
[[nodiscard]] std::vector<Problem> recent_losses(IEventRepository& store, const StoreCounts& counts, Duration period);
/// Returns the problems of the kind `dead`, which read_health() includes. They follow from the counts alone.
[[nodiscard]] std::vector<Problem> dead_problems(const StoreCounts& counts);

/// Adds up a store's events and the deliveries of its subscriptions.
struct StoreTotals {
  std::uint64_t backlog{0};
  std::uint64_t dead{0};
  std::uint64_t scheduled{0};  ///< These are scheduled for later, and no part of `backlog`.
};
[[nodiscard]] StoreTotals totals_of(const StoreCounts& counts);

/// Describes the event or delivery that has waited longest beyond the rest of its destination.
struct LongestWait {
  std::optional<Timestamp> since{};  ///< The time is empty if nothing waits.
  Duration every{0};                 ///< See DestinationHealth::every.
  std::string subscription{};        ///< The name is empty for an event on a route.
};
[[nodiscard]] LongestWait longest_wait(const StoreCounts& counts, std::span<const DestinationHealth> routes = {});

/// Returns advice on how to fix a destination that has failed with this error.
[[nodiscard]] std::string_view cure_for(std::string_view error);
/// Returns the command line for a verb, up to its own arguments. By default it is `waybill VERB`.
using CommandSpelling = std::function<std::string(std::string_view verb)>;
/// Returns what to do, with commands that can be pasted, or an empty text if waiting is all that it takes.
[[nodiscard]] std::string cure_for(const Problem& problem, const CommandSpelling& spell = {});

/// Describes one attempt at a destination. A route records only those that failed.
struct RecentAttempt : DeliveryAttempt {
  std::string event_no{};   ///< The number is that of its first event, and empty if that has left the table.
  std::uint64_t events{1};  ///< The number of events of one batch that had the same answer.
};
/// Counts failed attempts by cause_of() (admin.hpp).
struct FailureCause {
  std::string cause{};
  std::uint64_t events{0};
  Timestamp last{};
};
/// Tells what has happened at a destination lately.
struct DestinationActivity {
  std::uint64_t delivered_per_minute{0};  ///< The figure is that of the last whole minute.
  std::vector<RecentAttempt> attempts{};  ///< The list has the newest 20, the newest first.
  std::vector<FailureCause> causes{};     ///< The list has the commonest 20 among the newest 1,000 failures.
};
/// The cost does not grow with the store. Throws StorageError.
[[nodiscard]] DestinationActivity read_activity(IEventRepository& store, const DestinationHealth& destination);

}  // namespace waybill
