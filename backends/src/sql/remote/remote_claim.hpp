#pragma once
// Claims events on MySQL, MariaDB and PostgreSQL with SKIP LOCKED, so that several relays all get work at once and none
// of them breaks an aggregate's order.
//
// The "claim index" is the index on status and due time, through which due events are found. To "settle" an event is to
// record the outcome of its delivery. A "hint" is the id of an event that this relay has just settled, so that the
// later events of its aggregate may no longer be blocked.

#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "core/internal/pacer.hpp"
#include "sql/claim/claim_passes.hpp"
#include "sql/remote/remote_order.hpp"
#include "sql/table.hpp"

namespace waybill::remote {

/// Finds, locks and claims the events of one relay. Thread-confined; claim() runs within a transaction.
///
/// CandidateReader reads candidates without locks, the routes and AggregateOrderCheck choose among them, and only the
/// chosen rows are locked, by their primary key.
///
/// MariaDB implements SKIP LOCKED as a wait that is given up at once, and looks for deadlocks meanwhile, so two relays
/// that lock in different orders may get a deadlock error. Therefore nothing is locked through the claim index, and all
/// relays lock retries and scheduled events first, then new ones by ascending id.
///
/// While an old snapshot is open, a scan from the start of the index visits the entries of all events that were settled
/// since. So large claims that have nothing to skip take a shortcut, and read only the ids after the last new event
/// that they took. They scan from the start again at intervals, and whenever the shortcut finds too little, to find
/// late commits with smaller ids and events that were released.
///
/// With partitions, the shortcut reads proportionally more ids and keeps its own. If those are too few, the rows of
/// other partitions are skipped like blocked ones, so that a partition that lags costs the others little.
class ClaimScanner final : public backends::ClaimPasses {
 public:
  /// `index_has_retry_count` says that the claim index has retry_count as its third column.
  ClaimScanner(Connection& connection, backends::Table& table, bool seed_index);

  /// Claims events. Queries whose answer `front` already has are skipped, so it must have been read for this claim.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request, ClaimIndexFront front);
  void start_over() noexcept override;

 private:
  using Kind = ClaimIndexFront::Kind;
  /// What claim_candidates() did with a list of candidates.
  struct CandidateCounts {
    std::size_t examined{0};
    std::size_t skipped{0};  ///< Those that were skipped because they are blocked.
    std::size_t claimed{0};
  };

  bool begin_passes() override;
  TimedWalk walk_timed(Source source, Place from, std::size_t most) override;
  bool take_new() override;
  std::vector<Place> list_due_retries(std::size_t most) override;
  std::vector<std::int64_t> list_new_events(std::size_t most) override;
  void take_listed(std::span<const std::int64_t> ids) override;
  void end_passes() override;
  void claim_new_through_cursor();
  [[nodiscard]] Candidates read_new_candidates();
  std::size_t claim_new_candidates(const Candidates& fresh);
  Walk walk(std::int64_t after, std::int64_t until, std::size_t most) override;
  std::size_t follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) override;
  /// Returns the aggregate of the last of these events, or nothing if its row is gone.
  [[nodiscard]] const std::optional<Candidate::AggregateKey>& aggregate_of_last_hint(
      std::span<const std::int64_t> hints);

  [[nodiscard]] std::vector<Event> read_locked_events(Statement& scan);
  /// Claims up to `most` candidates in order. Stops when kQuantum were skipped, counting the `passed` of earlier calls.
  CandidateCounts claim_candidates(const Candidates& candidates, std::size_t most, std::size_t passed,
                                   bool are_retries = false);
  /// Locks and claims up to `most` of the chosen events that no other transaction holds, and returns their number.
  std::size_t lock_and_claim(const std::vector<const Candidate*>& chosen, std::size_t most);
  void write_claims(std::vector<Event> events);

  Connection& connection_;
  backends::Table& table_;
  Statements& statements_;
  CandidateReader candidate_reader_;
  backends::HoldingEvents holding_;
  AggregateOrderCheck order_check_{statements_, holding_};
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  // These describe the running claim.
  Candidates new_candidates_;                               ///< The new events to take, if none has to be skipped.
  std::set<Candidate::AggregateKey> exhausted_aggregates_;  ///< Aggregates in which a hint can find nothing more.
  bool scans_from_start_{true};                             ///< The claim scans from the start of the index.
  bool has_missed_newly_due_{false};  ///< Somebody may have locked an event that fell due within the last second.
  /// The aggregate of each hint that was looked up, or nullopt if its row is gone.
  std::unordered_map<std::int64_t, std::optional<Candidate::AggregateKey>> aggregate_by_hint_id_;
  // These are kept between claims.
  std::int64_t highest_claimed_new_id_{0};
  /// How many new events others had locked last time. That many more are read.
  std::size_t extra_candidates_to_read_{0};
  Pacer full_scan_pacer_;  ///< Says when the next scan from the start of the index is due.
  bool last_timed_pass_was_empty_{false};
};

}  // namespace waybill::remote
