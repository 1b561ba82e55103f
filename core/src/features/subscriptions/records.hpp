#pragma once
// The records that a store keeps for subscriptions: the state that they all share, and each one's definition and
// progress. A "held" delivery is one that has failed or must wait, and so has a row with a due time.
// These records are stored as the texts of ISubscriptionTables. Readers ignore members that they do not know.

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/aggregate_order.hpp"
#include "core/internal/lease.hpp"
#include "engine/store/marks.hpp"
#include "waybill/subscription.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::subscribed {

using Tables = ISubscriptionTables;
using Id = Tables::Id;
using Ids = Tables::Ids;
using HeldDelivery = Tables::Held;

/// The state that all subscriptions of a store share, also called the "head". Every transaction reads it first, and
/// every one that writes saves it.
struct SharedSubscriptionState {
  /// Rises by one with each transaction that writes, so a relay can tell that others have written.
  std::int64_t write_txn_count{0};
  std::int64_t catalog_revision{0};  ///< The revision changes whenever a definition does.
  /// The id up to which fan-out has read events. Most new events have a higher id, but this is only a hint: scans find
  /// the others.
  std::optional<Id> fan_out_cursor{};
  /// The like for the events that have a due time: fan-out has looked at those up to this place.
  Tables::PendingPlace due_cursor{};
  bool is_ordered_by_default{false};  ///< A relay has delivered in order by default.
  Timestamp latest_clock_time{};      ///< The latest time that the store's clock has shown.
  /// Times before this may be readings of a clock that was behind.
  std::optional<Timestamp> clock_wrong_until{};
  /// When the clock was found to be right again.
  std::optional<Timestamp> clock_corrected_at{};

  /// Notes a reading of the store's clock.
  void observe_clock(Timestamp now);
  /// Notes that the clock was set forward from `before` to `now`. Returns false when the step is too small to matter.
  bool record_clock_jump(Timestamp before, Timestamp now);
  /// Returns when a delivery's age starts. Nobody knows the age of one that was queued under a clock that was behind,
  /// so it begins to age when the clock is corrected, as finished events do (docs/concepts/clocks.md).
  [[nodiscard]] Timestamp age_start(Timestamp queued, Timestamp now) const;

  /// Returns nullopt if the store has no subscription.
  [[nodiscard]] static std::optional<SharedSubscriptionState> parse(const std::string& text);
  [[nodiscard]] std::string text() const;
};

/// A subscription as it is stored, with its id and the point from which it gets events.
struct SubscriptionDefinition {
  Id id{0};
  Subscription subscription{};
  Timestamp created{};
  SubscriptionStart start{};
  /// Only earlier releases write this: the highest id when the subscription was added. They gave the existing events no
  /// fan-out records at that moment, so the id has to tell old events from new ones until upgrade_old_subscriptions()
  /// has made those records.
  std::optional<Id> legacy_last_event_id{};
  std::uint64_t probe_request_count{0};  ///< When it changes, relays probe the destination at once.

  /// Returns whether the subscription may get an event that is fanned out for the first time. It always may, unless
  /// `legacy_last_event_id` is set.
  [[nodiscard]] bool may_receive_new_event(const Event& event) const noexcept;
  /// Returns whether the subscription's start includes this event, which existed when the subscription was added.
  [[nodiscard]] bool start_includes(const Event& event) const noexcept;
  /// A definition that can't be read is paused and wants every event, so it loses nothing and holds up no other.
  [[nodiscard]] static SubscriptionDefinition parse_or_pause(const Tables::Row& row);
  [[nodiscard]] std::string text() const;
};

/// Holds the state of one ring of a subscription's history; see history.hpp.
struct HistoryRing {
  std::string unpaged_lines{};  ///< These are the newest lines, which do not fill a page yet.
  Id next_page{0};
  std::optional<Timestamp> oldest_line_time{};  ///< No line is older.
};
inline constexpr std::size_t kHistoryRings = 2;

/// Says which deliveries of a subscription one relay has taken. Other relays skip these deliveries and, with ordering,
/// their aggregates, but may take the rest. So a relay that dies holds up only what it had begun, as on a route.
struct BatchLease {
  std::string owner{};
  std::int64_t version{0};  ///< The version is the fencing token.
  Lease period{};
  Ids event_ids{};  ///< Each of these events spends an attempt if the lease runs out.
  /// The events that left the batch because their deliveries were cancelled, expired or lost. Their outcomes are
  /// ignored, but a request may still be in flight, so the later deliveries of their aggregates wait.
  Ids given_up_event_ids{};
};

/// Holds the part of a subscription's state that changes with deliveries.
struct SubscriptionProgress {
  std::int64_t last_lease_version{0};  ///< It rises by one whenever a lease gets a new version.
  std::vector<BatchLease> leases{};    ///< No two have the same owner.
  /// The ordering settings under which the held deliveries were made to wait.
  std::string ordering_mode{};
  /// Set while a new subscription is being given the events that existed before it. `catch_up_cursor` is the last event
  /// that was looked at.
  std::optional<Id> catch_up_end_id{};
  std::optional<Id> catch_up_cursor{};
  std::uint64_t delivered{0};
  std::uint64_t cancelled{0};
  std::uint64_t expired{0};
  std::uint64_t lost{0};
  std::optional<Timestamp> last_delivered_at{};
  std::optional<Timestamp> down_since{};
  std::optional<Timestamp> failing_since{};
  std::optional<unsigned> success_percent{};
  std::optional<Timestamp> error_time{};
  std::string error{};
  std::string failing_endpoint{};
  std::size_t endpoints_paused{0};
  PausedEndpoint first_paused_endpoint{};
  /// The first endpoint whose limit flow control has lowered. Its value is 0 if there is none.
  EndpointLimit first_endpoint_limit{};
  std::int32_t policy_attempt_limit{0};              ///< RetryPolicy::attempts() of the relay that has claimed last.
  std::array<HistoryRing, kHistoryRings> history{};  ///< The first has the successes, the second all other attempts.

  /// Returns nullptr if that relay has no lease.
  [[nodiscard]] const BatchLease* lease_of(std::string_view owner) const noexcept;
  /// Adds an empty lease if that relay has none.
  [[nodiscard]] BatchLease& find_or_add_lease(const std::string& owner);
  void end_lease(const std::string& owner);
  /// Returns the unexpired lease that ends first, or nullptr. If a relay has died, this is usually its lease, since
  /// nobody extends it.
  [[nodiscard]] const BatchLease* earliest_ending_lease(Timestamp now) const noexcept;
  /// Returns how many deliveries have ended without arriving.
  [[nodiscard]] std::uint64_t given_up_count() const noexcept { return cancelled + expired + lost; }
  [[nodiscard]] static SubscriptionProgress parse(const std::string& text);
  [[nodiscard]] std::string text() const;
};

/// A definition that can't be read gets this destination.
inline constexpr std::string_view kUnknownDestination = "unknown:";

/// Returns the hash that is stored as Held::aggregate. A collision is harmless: the two aggregates merely wait for each
/// other.
[[nodiscard]] Id aggregate_key(const EventContent& event) noexcept;

[[nodiscard]] Ids event_ids_of(const std::vector<Event>& events);
/// Sorts the ids, and keeps the first `most` different ones.
template <class Order>
void keep_first_distinct(Ids& ids, std::size_t most, Order order) {
  std::sort(ids.begin(), ids.end(), order);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  ids.resize(std::min(ids.size(), most));
}
template <class Row>
[[nodiscard]] Ids event_ids_of_rows(const std::vector<Row>& rows) {
  Ids ids(rows.size());
  for (std::size_t at = 0; at < rows.size(); ++at) ids[at] = rows[at].event;
  return ids;
}

/// Returns those of the events that are in the subscription's queue, with their times.
[[nodiscard]] std::vector<Tables::Queued> queued_among(Tables& tables, Id subscription, Tables::IdList events);
/// Returns the events with these ids that match the filter, in the store's order.
[[nodiscard]] std::vector<Event> read_events_by_ids(Tables& tables, EventFilter filter, Tables::IdList ids,
                                                    bool payloads);

/// Returns whether the event was cancelled before any failure. A route's `on_dead`, or an operator who gives up on a
/// failing route, does not cancel it for subscriptions.
[[nodiscard]] inline bool is_withdrawn(const Event& event) noexcept {
  return event.publish_status == Status::cancelled && event.retry_count == 0;
}
/// Returns whether the delivery was attempted. If so, it goes on when its event is withdrawn.
[[nodiscard]] inline bool was_attempted(const HeldDelivery& row) noexcept {
  return row.attempts > 0 || !row.reason.empty();
}
/// Returns whether the delivery waits after a failure. One that an operator has retried keeps its reason but does not
/// count, and is recognized by `due == queued`, since Queue::retry_now() sets both.
[[nodiscard]] inline bool is_retry(const HeldDelivery& row) noexcept {
  return !row.reason.empty() && row.due != row.queued && row.due != HeldDelivery::kNever;
}
/// Returns whether the delivery waits for an earlier one of its aggregate.
[[nodiscard]] inline bool waits_for_predecessor(const HeldDelivery& row) noexcept {
  return !row.dead && row.due == HeldDelivery::kNever;
}
/// Returns whether the delivery is that of a scheduled event, and has no place in its aggregate yet.
[[nodiscard]] inline bool is_apart(const HeldDelivery& row) noexcept { return row.aggregate < 0; }
[[nodiscard]] inline Id aggregate_of(const HeldDelivery& row) noexcept {
  return is_apart(row) ? ~row.aggregate : row.aggregate;
}
/// Returns such a row for an event that is scheduled for `time`, from which it also ages.
[[nodiscard]] inline HeldDelivery held_apart(HeldDelivery row, Timestamp time) {
  row.aggregate = ~aggregate_of(row);
  row.due = row.queued = time;
  return row;
}
/// Returns the time for which the producer has scheduled the event, if that is yet to come.
[[nodiscard]] std::optional<Timestamp> scheduled_for(const Event& event, Timestamp now) noexcept;

/// Returns whether the delivery waits for a time that its event no longer has. Few deliveries wait for their events'
/// times: those of a delay of seconds, and those whose events were postponed after fan-out. Such a delivery has that
/// time in both `due` and `queued`.
[[nodiscard]] inline bool is_rescheduled(const HeldDelivery& row, const Event& event, Timestamp now) noexcept {
  return !was_attempted(row) && row.due > now && row.due == row.queued && scheduled_for(event, now) != row.due;
}

/// A webhook has these retry delays by default, which give twelve attempts in about five days.
inline constexpr std::string_view kDefaultWebhookRetryPolicy = "5s,1m,5m,30m,2h,5h,10h,24h";
/// Returns how many attempts a delivery of the event has. `of_policy` is SubscriptionProgress::policy_attempt_limit.
[[nodiscard]] std::int32_t attempt_limit(const Subscription& subscription, const Event& event,
                                         std::int32_t of_policy) noexcept;

}  // namespace waybill::subscribed
