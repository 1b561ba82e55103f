#pragma once
// Decides which candidates of an ordered claim on a server may go.

#include <map>
#include <set>
#include <span>
#include <unordered_set>

#include "remote/remote_candidates.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::remote {

/// What stands before an event is read before the lock is taken, and an event is kept only when everything before it
/// was locked too. "The first row I could lock is the head" would be wrong: SKIP LOCKED hides a head that another relay
/// holds. Of each aggregate only the front is needed: as many events as the claim could pass, and the one that stops
/// it. That one is remembered and looked at first the next time. Thread-confined.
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
  void note_taken(const Event& event) { taken_[{event.aggregate_type, event.aggregate_id}].insert(event.id); }

 private:
  struct Front {
    std::size_t length{1};            ///< So many of the aggregate's first events decide about its candidates.
    std::int64_t last{0};             ///< The id of its last candidate.
    std::vector<std::int64_t> ids{};  ///< In order, and without those that this claim has taken.
    std::size_t at{0};                ///< The first one that this claim has not passed.
  };
  using Fronts = std::map<Candidate::AggregateKey, Front>;

  [[nodiscard]] std::unordered_set<std::int64_t> standing_blockers(const Candidates& candidates);
  /// The aggregates must be of one type.
  void read_together(std::span<Fronts::value_type* const> fronts);
  void read_alone(const Candidate::AggregateKey& aggregate, Front& front);

  Statements& statements_;
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  bool dead_blocks_{true};
  std::map<Candidate::AggregateKey, std::set<std::int64_t>> taken_;
  Fronts fronts_;
  std::map<Candidate::AggregateKey, std::int64_t> blockers_;  ///< What each was last seen waiting for, across claims.
};

}  // namespace waybill::remote
