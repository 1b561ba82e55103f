#pragma once
// The deliveries of one subscription: which go next, and what their outcomes change.
//
// A delivery is queued until it is finished, which costs one small row and nothing for a claim: a relay leases the
// whole subscription. Only one that fails, has to wait for a time or stands behind such a one is held, with a state.
// With order, of an aggregate's held deliveries the first has a time or is dead, and the others have none: so a claim
// never meets what is blocked twice.

#include <unordered_map>
#include <unordered_set>

#include "fan_out_record.hpp"
#include "transaction.hpp"

namespace waybill::subscribed {

/// The events that the claims of one transaction read, each once.
class EventCache {
 public:
  explicit EventCache(Tables& tables, bool payloads = true) : tables_(tables), payloads_(payloads) {}

  /// The events of these ids, until they have `most_bytes`; the list is shorter than `ids` then. It has nullptr for one
  /// that is gone.
  [[nodiscard]] std::vector<const Event*> read(const Ids& ids, std::size_t most_bytes);

 private:
  Tables& tables_;
  bool payloads_;
  std::unordered_map<Id, std::optional<Event>> events_;
};

/// Puts nullptr in place of the events that are not those that were offered under their ids.
void forget_replaced(Tables& tables, std::vector<const Event*>& events);

/// Whether the delivery may not be attempted as it is, because of what has become of its event as EventCache read it.
[[nodiscard]] inline bool has_changed(const Event* event, const Held& delivery) noexcept {
  return event == nullptr || (is_withdrawn(*event) && !has_begun(delivery));
}

struct Claim {
  std::vector<Event> events{};  ///< in id order, each with the state of this delivery
  std::vector<Held> rows{};     ///< of each of them, as it is or would be held
  std::vector<bool> held{};     ///< whether it is
  Timestamp time{};             ///< When it was made.
  std::uint64_t given_up{0};    ///< Progress::given_up() at that time.
  bool more{false};
  std::optional<Timestamp> next_due{};
};

/// Lives within a transaction.
class Queue {
 public:
  Queue(Transaction& txn, Id subscription) : txn_(txn), tables_(txn.tables), id_(subscription) {}

  /// By `limit`, `max_bytes`, `ordering`, `dead_head` and `retry_percent`; the caller takes the lease.
  [[nodiscard]] Claim claim(const ClaimRequest& request, const Subscription& subscription, EventCache& cache,
                            std::uint64_t turn);
  /// The claim of another relay, as far as its deliveries are unfinished. Its events have no payloads.
  [[nodiscard]] Claim claim_of(const Ids& batch, std::optional<std::int32_t> attempts);
  /// Of a claim's events. Returns the places of the settlements that have made one dead.
  std::vector<std::size_t> settle(const Claim& claim, std::span<const Settlement> settlements);

  /// Due now, with all attempts.
  void revive(std::vector<Held> rows);
  /// Finishes them undelivered.
  void give_up(const Ids& queued, const std::vector<Held>& held, Takers::Fate fate, std::string_view reason = {});
  /// Cancels the deliveries of these events that have not begun.
  void withdraw(const Ids& events);
  /// Removes the unfinished deliveries of these events, and counts them as lost.
  void lose(const Ids& events);

 private:
  struct Candidate {
    Held row{};
    bool held{false};
  };

  [[nodiscard]] std::vector<Candidate> choose(const ClaimRequest& request, std::uint64_t turn, Claim& claim);
  [[nodiscard]] std::vector<const Event*> read(std::vector<Candidate>& candidates, const ClaimRequest& request,
                                               EventCache& cache);
  [[nodiscard]] std::unordered_set<Id> still_claimed(const Claim& claim);
  Ids take_out(const Ids& queued, const std::vector<Held>& held);
  [[nodiscard]] DeadHead dead_head();
  void adopt_terms(const ClaimRequest& request);
  [[nodiscard]] std::vector<Held> due_runs(const ClaimRequest& request, const std::vector<Held>& due, std::size_t most);
  [[nodiscard]] std::unordered_map<Id, Id> blockers(const ClaimRequest& request, const std::vector<Held>& rows);
  void remove(const Ids& queued, const std::vector<Held>& held);
  void hold(const std::vector<Held>& rows, const Ids& from_queue);
  void promote(const std::set<Id>& aggregates);

  Transaction& txn_;
  Tables& tables_;
  Id id_;
};

}  // namespace waybill::subscribed
