#pragma once
// Finding claimable events under SKIP LOCKED, so that several relays all get work at once and none of them breaks an
// aggregate's order.

#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "common/claim/claim_passes.hpp"
#include "common/table.hpp"
#include "remote/remote_order.hpp"
#include "waybill/detail/pacer.hpp"

namespace waybill::remote {

/// One relay's view of the claimable rows. Thread-confined; claim() runs within a transaction.
///
/// CandidateReader reads candidates without locks, routes and OrderCheck choose among them, and only the chosen are
/// locked, by their primary key.
///
/// MariaDB implements SKIP LOCKED as a wait that is given up at once, and looks for deadlocks meanwhile: two relays
/// that lock in different orders may be told of one. So nothing is locked by the claim index, and all relays lock
/// retries and scheduled events first, then new ones by ascending id.
///
/// Large claims with nothing to pass over take a short cut: they look only behind the last new event taken. Every so
/// often, and whenever that brings too little, they look from the front again, for late commits with smaller ids and
/// for what was given back. While an old snapshot is open, that look walks the entries of all settled events.
///
/// With partitions the short cut reads as many more ids as are others', and keeps its own. When those are too few,
/// others' rows are passed over as blocked ones are, so that a partition that lags costs the rest little.
class ClaimScanner final : public backends::ClaimPasses {
 public:
  ClaimScanner(Connection& connection, backends::Table& table, bool seed_index);

  /// What `front` knows is not looked for again, so it must have been read for this claim.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request, IndexFront front);
  void start_over() noexcept override;

 private:
  using Kind = IndexFront::Kind;
  /// How many of the candidates a claim got to.
  struct Looked {
    std::size_t seen{0};
    std::size_t passed{0};  ///< may not be taken
    std::size_t taken{0};
  };

  bool begin_passes() override;
  TimedWalk walk_timed(Source source, Place from, std::size_t most) override;
  bool take_new() override;
  void take_listed(std::span<const std::int64_t> ids) override;
  void end_passes() override;
  void take_in_order();
  [[nodiscard]] Candidates look_fresh();
  std::size_t take_fresh(const Candidates& fresh);
  Walk walk(std::int64_t after, std::int64_t until, std::size_t most) override;
  std::size_t follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) override;
  /// Returns the aggregate of the last of these events, or nothing if its row is gone.
  [[nodiscard]] const std::optional<Candidate::AggregateKey>& aggregate_of_last(std::span<const std::int64_t> hints);

  [[nodiscard]] std::vector<Event> read_locked(Statement& scan);
  /// Takes from the candidates' front, until kQuantum are passed over, those `passed` before included.
  Looked take_candidates(const Candidates& candidates, std::size_t most, std::size_t passed);
  /// Those of the chosen that nobody else holds, `most` at most.
  std::size_t lock_and_take(const std::vector<const Candidate*>& chosen, std::size_t most);
  void take(std::vector<Event> events);

  Connection& connection_;
  backends::Table& table_;
  Statements& statements_;
  CandidateReader reader_;
  OrderCheck order_{statements_};
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  // Of the running claim:
  Candidates fresh_;                            ///< the new events to take, unless some have to be passed over
  std::set<Candidate::AggregateKey> followed_;  ///< Aggregates in which a hint can find nothing more.
  bool looking_{true};                          ///< from the front, and not only behind the last one taken
  std::unordered_map<std::int64_t, std::optional<Candidate::AggregateKey>> hinted_;  ///< The aggregates of hints.
  // Kept between claims:
  std::int64_t newest_taken_{0};
  std::size_t spare_{0};  ///< new events that others held last time: so many more are looked at
  Pacer looks_;           ///< Paces the looks from the front.
  bool timed_empty_{false};
};

}  // namespace waybill::remote
