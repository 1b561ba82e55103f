#pragma once
// A Queue decides which deliveries of one subscription go next, and records their outcomes.
//
// A delivery is queued until it is finished. That costs one small row, and a claim writes none, because a relay's lease
// lists its deliveries. Only a delivery that fails, waits for a time or for its endpoint, or is behind such a one is
// held, with a state. With ordering, only the first held delivery of an aggregate has a due time or is dead, so claims
// never read a blocked delivery twice.

#include <unordered_map>
#include <unordered_set>

#include "fan_out_record.hpp"
#include "transaction.hpp"
#include "under_way.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::subscribed {

/// Caches the events that the claims of one transaction read.
class EventCache {
 public:
  /// An event that is not the one that was offered under its id counts as gone, unless it is only `events`.
  enum class Reads : std::uint8_t { events, offered_events, offered_events_with_payloads };

  EventCache(Tables& tables, Reads reads) : tables_(tables), reads_(reads) {}

  /// Returns the events in the order of `ids`, with nullptr for one that is gone. It stops early at `most_bytes`.
  [[nodiscard]] std::vector<const Event*> read(const Ids& ids, std::size_t most_bytes);

 private:
  void load(const Ids& ids, std::size_t most_bytes);

  Tables& tables_;
  Reads reads_;
  std::unordered_map<Id, std::optional<Event>> events_;
};

/// Returns true if the delivery must not be attempted, because its event is gone or was withdrawn before it began.
[[nodiscard]] inline bool has_changed(const Event* event, const Held& delivery) noexcept {
  return event == nullptr || (is_withdrawn(*event) && !has_begun(delivery));
}

struct Claim {
  std::vector<Event> events{};  ///< They are in id order, each with the state of this delivery.
  std::vector<Held> rows{};     ///< Each event has the row that is or would be held for it.
  std::vector<bool> held{};     ///< Each flag says whether that row is held now.
  Timestamp time{};
  std::uint64_t given_up{0};  ///< Progress::given_up() had this value at the time of the claim.
  bool more{false};
  bool has_put_aside{false};  ///< It has found deliveries that must wait, and made them held.
  std::optional<Timestamp> next_due{};
  std::size_t passed{0};  ///< It has left so many due deliveries, because they wait for the gate.
};

/// A Queue must not outlive its transaction.
class Queue {
 public:
  Queue(Transaction& txn, Id subscription) : txn_(txn), tables_(txn.tables), id_(subscription) {}

  /// Says until when a delivery is postponed, if at all, where too many wait for their endpoints.
  using Postponement = std::function<std::optional<Timestamp>(const Event&)>;
  struct Turn {
    std::uint64_t number{0};
    Postponement postponement{};  ///< It is set while single endpoints have limits.
  };

  struct Candidate {
    Held row{};
    bool held{false};
  };
  /// The deliveries that a claim will look at, before their events are read.
  struct Choice {
    std::vector<Candidate> candidates{};  ///< They are in id order.
    Claim claim{};                        ///< It says whether and when there is more.
    bool has_held{false};
  };

  // A claim has two halves, so that the claims of many subscriptions can read their events together. They obey `limit`,
  // `max_bytes`, `ordering`, `dead_head`, `retry_percent` and the limits in `routes`. The caller takes the lease.

  /// `front` must have UnderWay::rows_for() the request's limit.
  [[nodiscard]] Choice choose(const ClaimRequest& request, const Turn& turn, UnderWay& under_way, Tables::Front front);
  /// Takes `most` of the candidates at most.
  [[nodiscard]] Claim claim(Choice choice, const ClaimRequest& request, const Subscription& subscription,
                            EventCache& cache, std::size_t most, UnderWay& under_way);
  /// Rebuilds another relay's claim from its unfinished deliveries. Its events have no payloads.
  [[nodiscard]] Claim claim_of(const Ids& batch, const Subscription& subscription);

  struct Settled {
    std::vector<std::size_t> died{};  ///< The settlements at these indexes have made a delivery dead.
    /// These have arrived, and the caller must take them from the queue: one statement serves all subscriptions.
    Ids to_dequeue{};
  };
  /// Records the outcomes of a claim, whose lease has this batch.
  [[nodiscard]] Settled settle(const Claim& claim, const Ids& batch, std::span<const Settlement> settlements);

  /// Makes the deliveries due now, with all their attempts.
  void revive(std::vector<Held> rows);
  /// Finishes the deliveries without delivering them, and records that fate in their marks.
  void give_up(const Ids& queued, const std::vector<Held>& held, Takers::Fate fate, std::string_view reason = {});
  /// Cancels the deliveries of these events that have not begun.
  void withdraw(const Ids& events);
  /// Gives the deliveries that wait for these delayed events the times that the events have now.
  void reschedule(const std::vector<const Event*>& events);
  /// Removes the unfinished deliveries of these events, and counts them as lost.
  void lose(const Ids& events);

 private:
  [[nodiscard]] std::vector<const Event*> read(std::vector<Candidate>& candidates, const ClaimRequest& request,
                                               EventCache& cache);
  [[nodiscard]] std::unordered_set<Id> still_claimed(const Claim& claim, const Ids& batch);
  [[nodiscard]] std::vector<Held> first_due(const ClaimRequest& request, const UnderWay& under_way, std::size_t most,
                                            const Postponement& postponement, Claim& claim);
  [[nodiscard]] std::int32_t attempts_of_policy();
  Ids take_out(const Ids& queued, const std::vector<Held>& held);
  void adopt_terms(const ClaimRequest& request, Tables::Front& front);
  void hold_followers(std::vector<Held> rows);
  [[nodiscard]] std::vector<Held> due_runs(const ClaimRequest& request, const std::vector<Held>& due, std::size_t most);
  [[nodiscard]] std::unordered_map<Id, Id> blockers(const ClaimRequest& request, const std::vector<Held>& rows);
  void remove(const Ids& queued, const std::vector<Held>& held);
  void hold(const std::vector<Held>& rows, const Ids& from_queue);
  void promote(const std::set<Id>& aggregates);

  Transaction& txn_;
  Tables& tables_;
  Id id_;
  bool has_written_{false};  ///< It has changed rows of its subscription.
};

}  // namespace waybill::subscribed
