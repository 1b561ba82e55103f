#pragma once
// The deliveries of one subscription: which go next, and how their outcomes are recorded.
//
// An unfinished delivery is stored in one of two forms:
// - A queued delivery is one small row with no state. It is inserted at fan-out and deleted on success. A claim does
//   not write it, because the relay's lease lists the claimed deliveries.
// - A held delivery has a due time, attempts and a reason. A delivery becomes held only if it fails, waits for a time
//   or for its endpoint, or must wait for such a delivery of its aggregate.
//
// So the usual delivery costs two small writes, and deliveries that can't go leave the queue instead of being read by
// every claim. With ordering, only the first held delivery of an aggregate has a due time or is dead. Its followers,
// the later deliveries of that aggregate, have no due time until unblock_next_held_deliveries() gives them one.
//
// The delivery of a scheduled event is held from the start; scheduled_deliveries.hpp says how it gets its place.

#include <unordered_map>
#include <unordered_set>

#include "fan_out_record.hpp"
#include "scheduled_deliveries.hpp"
#include "transaction.hpp"
#include "under_way.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::subscribed {

/// For ClaimRequest::newest_first and probe_seed, a claim looks at the first so many deliveries of a kind. They are
/// fewer than for a route, because their aggregates are known only from their events.
inline constexpr std::size_t kMaxDeliveriesSearched = 1000;

/// Caches the events that the claims of one transaction read.
class EventCache {
 public:
  /// What to read. The two `offered_` modes also check each event against its mark (its fan-out record), and treat it
  /// as gone if it is not the event that was fanned out under that id.
  enum class ReadMode : std::uint8_t { events, offered_events, offered_events_with_payloads };

  EventCache(Tables& tables, ReadMode reads) : tables_(tables), read_mode_(reads) {}

  /// Returns the events in the order of `ids`, with nullptr for one that is gone. It stops early at `most_bytes`,
  /// unless that is 0.
  [[nodiscard]] std::vector<const Event*> read(const Ids& ids, std::size_t most_bytes);
  /// Locks those of the events from read() that have reached their first due time, and has the next read() fetch them
  /// again. The application may have cancelled or moved one just before that time, and not have committed yet. Returns
  /// whether there were any, whose pointers are then invalid.
  [[nodiscard]] bool lock_newly_due(const std::vector<const Event*>& events, Timestamp now);
  /// Returns whether that has found the event locked by somebody else, so that it has to wait.
  [[nodiscard]] bool is_locked_by_others(Id event) const { return locked_by_others_.contains(event); }

 private:
  void load(const Ids& ids, std::size_t most_bytes);

  Tables& tables_;
  ReadMode read_mode_;
  std::unordered_map<Id, std::optional<Event>> events_;
  std::unordered_set<Id> tried_to_lock_;
  std::unordered_set<Id> locked_by_others_;
};

/// Returns true if the delivery must not be attempted, because its event is gone or was withdrawn before it began.
[[nodiscard]] inline bool is_gone_or_withdrawn(const Event* event, const HeldDelivery& delivery) noexcept {
  return event == nullptr || (is_withdrawn(*event) && !was_attempted(delivery));
}

/// The deliveries of one subscription that a claim has taken.
struct ClaimedDeliveries {
  std::vector<Event> events{};  ///< They are in id order, each with the state of this delivery.
  /// For each event, the row that it has as a held delivery, or would get if it became one.
  std::vector<HeldDelivery> rows{};
  /// For each event, whether its delivery is held now, as opposed to queued.
  std::vector<bool> is_held{};
  Timestamp time{};
  /// SubscriptionProgress::given_up_count() had this value at the time of the claim.
  std::uint64_t given_up_count_at_claim{0};
  bool may_have_more{false};  ///< Another claim may find more at once.
  /// The claim found deliveries that must wait, and made them held.
  bool has_deferred_deliveries{false};
  std::optional<Timestamp> next_due{};  ///< When the next held delivery falls due, if the claim has seen that.
  /// The number of due deliveries that the claim left because the gate did not admit them.
  std::size_t refused_by_gate{0};
};

/// The operations on one subscription's deliveries within one transaction, which this object must not outlive.
class DeliveryQueue {
 public:
  DeliveryQueue(Transaction& txn, Id subscription) : txn_(txn), tables_(txn.tables), subscription_id_(subscription) {}

  /// Returns the time to which a delivery is postponed, if any. It is asked when too many due deliveries wait for their
  /// endpoints.
  using Postponement = std::function<std::optional<Timestamp>(const Event&)>;
  struct ClaimRound {
    std::uint64_t number{0};      ///< It counts the subscription's claims, for claim_shares().
    Postponement postponement{};  ///< It is set while single endpoints have limits.
    std::size_t most{SIZE_MAX};   ///< The claim will take no more than this, whatever its request lets it examine.
  };

  struct Candidate {
    HeldDelivery row{};
    bool is_held{false};
  };
  /// The deliveries that a claim will look at, before their events are read.
  struct CandidateSet {
    std::vector<Candidate> candidates{};  ///< They are in id order.
    ClaimedDeliveries claim{};            ///< It says whether and when there is more.
    bool has_held_deliveries{false};      ///< The subscription has held deliveries, which may block a queued candidate.
    bool may_pass_scheduled{false};       ///< Deliveries that are due may still be held apart from their aggregates.
  };

  // A claim has two halves, so that the claims of many subscriptions can read their events together. They obey `limit`,
  // `max_bytes`, `ordering`, `dead_head`, `retry_percent` and the limits in `routes`. The caller takes the lease.

  /// The first half: picks the candidates from the head of the queue and the held deliveries that are due, and leaves
  /// out those in flight. `front` must have been read with the limit that InFlightDeliveries::rows_to_read_for() gives
  /// for the request.
  ///
  /// Due held deliveries get the share of the limit that claim_shares() gives to retries and scheduled events, or more
  /// if the queue leaves room. With ordering, each brings its followers along, and the earliest of all candidates are
  /// kept.
  [[nodiscard]] CandidateSet choose_candidates(const ClaimRequest& request, const ClaimRound& turn,
                                               InFlightDeliveries& under_way, Tables::Front front, Horizon& horizon);
  /// The second half: reads the candidates' events and takes at most `most` of them. A candidate that follows a
  /// delivery in flight is left as it is. One that must wait for anything else becomes held: due at its time if its
  /// event is scheduled, without a due time if it is behind another of its aggregate, and due now if the gate (the flow
  /// control) has refused it.
  [[nodiscard]] ClaimedDeliveries claim(CandidateSet choice, const ClaimRequest& request,
                                        const Subscription& subscription, EventCache& cache, std::size_t most,
                                        InFlightDeliveries& under_way);
  /// Rebuilds another relay's claim from its unfinished deliveries. Its events have no payloads.
  [[nodiscard]] ClaimedDeliveries rebuild_claim(const Ids& batch, const Subscription& subscription);

  struct SettleResult {
    std::vector<std::size_t> dead_lettered{};  ///< The settlements at these indexes have made a delivery dead.
    /// The events that were delivered. The caller must remove them from the queue, so that one statement can serve all
    /// subscriptions.
    Ids to_dequeue{};
  };
  /// Records the outcomes of a claim. `batch` is the list of deliveries in the stored lease; outcomes of other
  /// deliveries are ignored.
  [[nodiscard]] SettleResult settle(const ClaimedDeliveries& claim, const Ids& batch,
                                    std::span<const Settlement> settlements);

  /// Makes the deliveries due now, and resets their count of attempts.
  void retry_now(std::vector<HeldDelivery> rows);
  /// Finishes the deliveries without delivering them, and records that fate in their marks.
  void give_up(const Ids& queued, const std::vector<HeldDelivery>& held, Recipients::Fate fate,
               std::string_view reason = {});
  /// Cancels the deliveries of these events that have not begun.
  void withdraw(const Ids& events);
  /// Gives the deliveries that wait for these delayed events the times that the events have now.
  void reschedule(const std::vector<const Event*>& events);
  /// Removes the unfinished deliveries of these events, and counts them as lost.
  void drop_as_lost(const Ids& events);

 private:
  [[nodiscard]] std::vector<const Event*> read_candidate_events(std::vector<Candidate>& candidates,
                                                                const ClaimRequest& request, EventCache& cache);
  [[nodiscard]] std::unordered_set<Id> still_claimed(const ClaimedDeliveries& claim, const Ids& batch);
  [[nodiscard]] std::vector<HeldDelivery> read_due_deliveries(const ClaimRequest& request,
                                                              const InFlightDeliveries& under_way, std::size_t most,
                                                              const Postponement& postponement,
                                                              ClaimedDeliveries& claim);
  [[nodiscard]] std::int32_t policy_attempt_limit();
  Ids remove_undelivered(const Ids& queued, const std::vector<HeldDelivery>& held);
  void apply_ordering_change(const ClaimRequest& request, Tables::Front& front);
  [[nodiscard]] bool place_scheduled(const ClaimRequest& request, const InFlightDeliveries& under_way,
                                     const InFlightDeliveries::QueueFront& front, Horizon& horizon);
  void hold_followers(std::vector<HeldDelivery> rows);
  [[nodiscard]] std::vector<HeldDelivery> due_with_followers(const ClaimRequest& request,
                                                             const std::vector<HeldDelivery>& due, std::size_t most);
  [[nodiscard]] std::unordered_set<Id> followers_of_held(const ClaimRequest& request,
                                                         std::span<const Candidate> candidates);
  /// Deletes the deliveries, and makes due those that were behind the held ones.
  void remove(const Ids& queued, const std::vector<HeldDelivery>& held);
  /// Inserts or replaces the held rows, and deletes `from_queue`, those of them that were queued until now.
  void hold(const std::vector<HeldDelivery>& rows, const Ids& from_queue);
  void unblock_next_held_deliveries(const std::set<Id>& aggregates, bool wakes_scheduled = true);

  Transaction& txn_;
  Tables& tables_;
  Id subscription_id_;
  ScheduledDeliveries scheduled_{txn_, subscription_id_};
  /// This object has changed rows of its subscription.
  bool has_written_{false};
};

}  // namespace waybill::subscribed
