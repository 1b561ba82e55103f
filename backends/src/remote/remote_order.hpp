#pragma once
// Decides which candidates of an ordered claim on a server may go.

#include <map>
#include <unordered_set>

#include "remote/remote_candidates.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::remote {

/// What stands before an event is read before the lock is taken, and an event is kept only when everything before it
/// was locked too. "The first row I could lock is the head" would be wrong: SKIP LOCKED hides a head that another relay
/// holds. What blocked an aggregate is remembered and looked at first the next time, one row instead of all that stand
/// in front. Thread-confined.
class OrderCheck {
 public:
  explicit OrderCheck(Statements& statements) : statements_(statements) {}

  void begin_claim(DeadHead dead_head);
  /// Reads what stands before the candidates. Call it before any of them is locked: that can only become less.
  void read_fronts(const Candidates& candidates);
  /// Call it for each candidate in turn. One that is not `open` holds back its followers.
  [[nodiscard]] bool may_go(const Candidate& one, bool open);
  /// Removes the events that stand behind a chosen one that somebody else has locked.
  void drop_followers(const std::vector<const Candidate*>& chosen, std::vector<Event>& locked) const;
  void note_taken(std::int64_t id) { taken_.insert(id); }

 private:
  struct Unsettled {
    std::int64_t id;
    bool is_dead;
  };
  struct Front {
    std::vector<Unsettled> events;  ///< The events are in the order of their ids.
    std::size_t at{0};              ///< The first one that this claim has not passed.
  };

  [[nodiscard]] std::unordered_set<std::int64_t> standing_blockers(const Candidates& candidates);
  [[nodiscard]] bool blocks(Unsettled one) const { return !taken_.contains(one.id) && !(skips_dead_ && one.is_dead); }

  Statements& statements_;
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  bool skips_dead_{false};
  std::unordered_set<std::int64_t> taken_;
  std::map<Candidate::AggregateKey, Front> fronts_;
  std::map<Candidate::AggregateKey, std::int64_t> blockers_;  ///< What each was last seen waiting for, across claims.
};

}  // namespace waybill::remote
