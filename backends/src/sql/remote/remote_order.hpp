#pragma once
// Keeps the events of each aggregate in order when several relays claim from one database server.

#include <map>
#include <set>
#include <span>
#include <unordered_set>

#include "sql/claim/holding_events.hpp"
#include "sql/claim/scheduled_order.hpp"
#include "sql/remote/remote_candidates.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::remote {

/// Decides which candidates of an ordered claim may be delivered. Thread-confined.
///
/// An event may be claimed only together with all unfinished events before it in its aggregate. Treating the first row
/// that can be locked as the aggregate's head would be wrong, because SKIP LOCKED hides a head that another relay
/// holds. So the first unfinished events of each aggregate are read before any lock is taken, and an event is kept only
/// if all of its predecessors were locked too.
///
/// Only a prefix of each aggregate is read: as many events as the claim could take, and one more that may block it. A
/// blocking event is remembered, and the next claim first checks whether it is still there. The prefix ends before a
/// scheduled event. If it would begin with one, ScheduledOrder supplies it.
class AggregateOrderCheck {
 public:
  AggregateOrderCheck(Statements& statements, backends::HoldingEvents& holding)
      : statements_(statements), holding_(holding) {}

  /// The request must outlive the claim.
  void begin_claim(const ClaimRequest& request, Timestamp now);
  void start_over() noexcept { scheduled_order_.forget(); }
  /// Reads the prefixes of the candidates' aggregates. Call it before any candidate is locked. That is safe, since the
  /// unfinished events before a candidate can only become fewer.
  void read_unfinished_prefixes(const Candidates& candidates);
  /// Returns whether the candidate is next in its aggregate and is `open`, which means that nothing else forbids it.
  /// Call it for each candidate in turn. One that is not `open` holds back the later events of its aggregate.
  [[nodiscard]] bool may_claim(const Candidate& one, bool open);
  /// Returns the event that goes next, if the last prefixes have that from ScheduledOrder.
  [[nodiscard]] std::optional<std::int64_t> next_among_scheduled(const Candidate::AggregateKey& aggregate) const;
  /// Removes from `locked` each event that comes after a chosen event of its aggregate which could not be locked.
  void drop_events_after_gaps(const std::vector<const Candidate*>& chosen, std::vector<Event>& locked) const;
  void record_claimed(const Event& event) {
    claimed_ids_by_aggregate_[{event.aggregate_type, event.aggregate_id}].insert(event.id);
  }

 private:
  /// The first unfinished events of one aggregate.
  struct UnfinishedPrefix {
    std::size_t length{1};              ///< How many events must be read to decide about its candidates.
    std::int64_t last_candidate_id{0};  ///< The id of its last candidate.
    std::vector<OrderKey> events{};     ///< As they were read.
    bool reaches_scheduled{false};
    std::vector<std::int64_t> ids{};  ///< In order, and without those that this claim has taken.
    std::size_t next_index{0};        ///< The index in `ids` of the next event that may be claimed.
  };
  using PrefixesByAggregate = std::map<Candidate::AggregateKey, UnfinishedPrefix>;

  void put_prefixes_in_order(const Candidates& candidates);
  [[nodiscard]] std::unordered_set<std::int64_t> unresolved_blockers(const Candidates& candidates);
  /// The aggregates must be of one type.
  void read_prefixes_in_one_query(std::span<PrefixesByAggregate::value_type*> prefixes);
  /// Fills the prefixes that HoldingEvents knows, moves them to the end, and returns the others.
  [[nodiscard]] std::span<PrefixesByAggregate::value_type*> read_prefixes_by_state(
      std::span<PrefixesByAggregate::value_type*> prefixes);
  void read_one_aggregate_prefix(const Candidate::AggregateKey& aggregate, UnfinishedPrefix& prefix);

  Statements& statements_;
  backends::HoldingEvents& holding_;
  backends::ScheduledOrder scheduled_order_{statements_, holding_};
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  bool dead_head_blocks_{true};
  std::map<Candidate::AggregateKey, std::set<std::int64_t>> claimed_ids_by_aggregate_;
  PrefixesByAggregate unfinished_prefixes_;
  /// The event for which each aggregate last had to wait. It is kept across claims.
  std::map<Candidate::AggregateKey, std::int64_t> blocker_id_by_aggregate_;
};

}  // namespace waybill::remote
