#pragma once
// Chooses the new events that a write-once relay delivers without claiming their rows.

#include <deque>
#include <map>
#include <memory>
#include <unordered_map>

#include "engine/event/aggregate_hash.hpp"
#include "engine/write_once/delivery_record.hpp"

namespace waybill::write_once {

/// The fields of an event that decide whether a worker may take it: its aggregate, its partition and its route.
struct EventKeys {
  explicit EventKeys(const Event& event);

  [[nodiscard]] Partitions partition() const noexcept {
    return {std::uint64_t{1} << (partition_hash % Partitions::kCount)};
  }
  bool operator==(const EventKeys&) const = default;

  /// A hash of the aggregate. A collision is harmless: the two aggregates merely wait for each other.
  std::uint64_t aggregate_key;
  std::uint32_t partition_hash;
  std::string publish_channel;
  std::optional<std::string> topic;
};

/// An event that was chosen without a claim and is not settled yet. The time in between is called its flight.
struct InFlightEvent {
  EventKeys keys;
  /// The index of the route whose partition lease covers the event.
  std::size_t route;
  Token token;
  Completion completion;
  /// Only this connection may claim the row, or it would race with the settlement.
  const IEventRepository* connection;
  std::optional<Token> claim_token{};  ///< The token is set once the row is in progress, as after any claim.
  /// The claim found that the row had changed, or that another event had taken its id.
  bool is_row_replaced{false};
  /// Another relay has held the event's partition since the event was chosen.
  bool is_partition_lost{false};
  bool is_no_longer_new{false};  ///< A claim has found that the row is no longer this new event, as after a cancel.
  /// The event is no longer new, and was passed to note_late_cancels() because its delivery seemed to have begun.
  bool cancel_reported{false};
  /// The event has arrived, but another transaction has locked its row. The relay tries its settlement again.
  bool is_delivered_and_locked{false};

  /// Returns whether the row still looks like a new event, so that only the partition lease keeps other relays from
  /// taking it.
  [[nodiscard]] bool is_unclaimed() const noexcept { return !claim_token && !is_no_longer_new; }
};
using InFlightEvents = std::map<std::int64_t, InFlightEvent>;

/// The work that a relay's workers have begun but that the rows don't show yet. A choice must not take these events
/// again, nor overtake them.
struct UnrecordedWork {
  InFlightEvents in_flight_events{};
  DeliveryRecordReader old_records{};
  std::vector<const RouteFilter*>
      /// The routes of the usual claims (those that mark rows as in progress) that are running now. Each may take any
      /// new event of its routes.
      running_store_claims{};
  /// When a usual claim last took an event of each aggregate. This is only a hint, which tells a short wait from a long
  /// one.
  std::unordered_map<std::uint64_t, Timestamp> last_claim_by_aggregate{};
};

/// A worker that met head-of-line blocking uses the store's own claim for this long, and then tries write-once again.
inline constexpr Duration kClaimFallbackPeriod = std::chrono::seconds{5};

/// The shortest time between two searches for events that are hidden behind one aggregate's long backlog.
inline constexpr Duration kHiddenEventSearchInterval = std::chrono::milliseconds{500};

/// The result of NewEventQueue::choose().
struct ChosenEvents {
  /// The chosen events as their rows have them, by ascending id.
  std::vector<Event> events{};
  /// One of the rows has something that only a claim can repair, so the events must be claimed after all.
  bool needs_claim{false};
  /// Too many events at the front can't be taken. Only the store's own claim can get past them.
  bool head_of_line_blocked{false};
  /// The list of new events was read from the store for this choice.
  bool has_refreshed_list{false};
  bool may_have_more{false};  ///< Choose again at once.
  bool should_wait{false};    ///< More may be chosen in a moment, when other workers have gone on.
  /// Set with `should_wait` if the worker waits only for its own deliveries. It chooses again when it settles them, and
  /// so need not poll.
  bool waits_for_own_deliveries{false};
};

/// The ids of the new events that a relay may deliver next, kept in memory. Thread-compatible.
///
/// A usual claim marks rows as in progress, so the store itself can tell which events are taken and which must wait for
/// an earlier event of their aggregate. Without claims the rows show neither, and the relay has to work it out. Keeping
/// a cursor would not do, because a transaction that commits late can add an event below any id already seen.
///
/// So the queue lists the ids of new events from the lowest upwards, and reads the blockers (unfinished events that are
/// not new) in the same snapshot. Everything that was committed before a listed event is then known too. The list can
/// therefore be worked off in order, with no query for each aggregate. Late commits appear in the next list.
///
/// With ordering, choose() returns no event while an earlier event of its aggregate is in flight, is a blocker, or was
/// skipped. Each choice skips a bounded number of events. Beyond that it reports head-of-line blocking, and the worker
/// falls back on the store's own claim. So it does for an event that was created after a scheduled one of its aggregate
/// fell due, since only the whole aggregate tells which of the two goes first (aggregate_order.hpp).
class NewEventQueue {
 public:
  /// Removes and returns events of the request's partitions and routes, in aggregate order if the request asks for
  /// that. `listed` are the partitions that the list covers, which must include the request's.
  [[nodiscard]] ChosenEvents choose(IEventRepository& store, const ClaimRequest& request, Partitions listed,
                                    const UnrecordedWork& active_work, Timestamp now);
  /// Call it when a chosen event was not delivered. The later events of its aggregate then wait until a new list has
  /// the event again.
  void give_back(std::int64_t id, const EventKeys& keys);
  /// Makes the later events of the aggregate with this hash wait for this one, until the next list is made.
  void add_blocker(std::uint64_t aggregate, std::int64_t id);
  /// Says that rows have changed. The next choice makes a new list, unless that would cost too much yet.
  void mark_stale() noexcept { is_stale_ = true; }
  /// Discards the list, so that the next choice must make a new one.
  void discard_list() noexcept;

  /// Returns the earliest time of a retry or a delayed event, as far as it is known.
  [[nodiscard]] std::optional<Timestamp> first_due() const noexcept { return first_due_; }
  void record_due_time(Timestamp time) noexcept { first_due_ = std::min(first_due_.value_or(time), time); }

 private:
  /// What is remembered of an event that was read and skipped, so that later choices can skip it without reading its
  /// row.
  struct SkippedEvent {
    EventKeys keys;
    std::string event_type;
    std::string routing_key;
    std::size_t skip_cost;
    bool deleted;
    bool operator==(const SkippedEvent&) const = default;
  };
  struct Entry {
    std::int64_t id;
    /// Set if the event was skipped before. Events of one aggregate mostly share one object.
    std::shared_ptr<const SkippedEvent> skipped{};
    bool is_consumed{false};  ///< The current pass has taken or dropped the entry, and erases it at its end.
    /// The event was last skipped for a delivery that should end soon. What is known of it need not be refreshed,
    /// because its row is read when its turn comes.
    bool waits_for_brief_delivery{false};
    Timestamp create_time{};  ///< It is set once the row has been read.
  };
  struct ScheduledEvent {
    Timestamp due;
    std::uint64_t aggregate;
    std::int64_t id;
  };
  class QueuePass;

  /// Returns whether the list was expensive to make, and too few events have been chosen from it to justify another.
  [[nodiscard]] bool is_list_unamortized() const noexcept {
    return is_list_costly_ && chosen_event_count_ < amortized_at_chosen_count_;
  }
  /// Reads a list, raising the limits in `asked` if there are many blockers. `known` is how many of the listed ids will
  /// belong to events that were chosen already.
  [[nodiscard]] NewEvents read_list(IWriteOnceTable& table, NewEventsRequest& asked, std::size_t known, Timestamp now);
  void refresh_list(IWriteOnceTable& table, const ClaimRequest& request, const UnrecordedWork& active_work,
                    Timestamp now);
  [[nodiscard]] bool finds_event_behind_skipped(IEventRepository& store, QueuePass& queue_pass, Timestamp now);

  std::deque<Entry> entries_;
  /// For each aggregate, the lowest id that its later events must wait for.
  std::unordered_map<std::uint64_t, std::int64_t> blocker_id_by_aggregate_;
  std::vector<ScheduledEvent> scheduled_;  ///< Those that are not due yet. The last one is the first.
  /// For each aggregate, the lowest id and the earliest time of its scheduled events that are due.
  std::unordered_map<std::uint64_t, ScheduledEvent> due_by_aggregate_;
  std::optional<Timestamp> first_due_;
  std::optional<Timestamp> listed_at_;  ///< The time is empty when there is no list.
  /// When the rows of skipped events were last read. A time in the future says that usual claims deal with them until
  /// then.
  Timestamp skipped_keys_read_at_{};
  std::int64_t searched_up_to_id_{0};  ///< Up to this id, finds_event_behind_skipped() has found nothing.
  Timestamp searched_at_{};
  Partitions partitions_;
  /// Rows have changed since the list was made, or it has run out of events that can be taken.
  bool is_stale_{false};
  /// The list has reached its limit, so the store may have more new events.
  bool is_list_truncated_{false};
  /// The store could not make a reliable list (NewEvents::incomplete), so nothing is chosen from it.
  bool is_list_incomplete_{false};
  /// Making the current list took reading very many blockers.
  bool is_list_costly_{false};
  /// When the last costly list was made.
  Timestamp last_costly_list_at_{};
  /// A costly list has paid for itself once `chosen_event_count_` has reached this value.
  std::uint64_t amortized_at_chosen_count_{0};
  std::uint64_t chosen_event_count_{0};
  /// The average size of the events that were last read, or a guess before the first read.
  std::size_t average_event_bytes_{std::size_t{64} << 10U};
};

}  // namespace waybill::write_once
