#pragma once
// Finding claimable events under SKIP LOCKED, so that several relays all get work at once and none of them breaks an
// aggregate's order.

#include <chrono>
#include <map>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "common/claim/claim_passes.hpp"
#include "common/table.hpp"
#include "remote/remote_connection.hpp"
#include "remote/remote_watch.hpp"

namespace waybill::remote {

/// One relay's view of the claimable rows. Thread-confined; claim() runs within a transaction.
///
/// Candidates are read without locks, those that may be taken are chosen, and only these are locked, by their primary
/// key. A locking read would walk each entry that is settled but not purged yet, and to find the end of its range those
/// behind it too: 25 times as long as a plain one on MariaDB, 7 times on MySQL (25,000 such entries: 25, 8 and 1 ms).
///
/// MariaDB implements SKIP LOCKED as a wait that is given up at once, and looks for deadlocks meanwhile: two relays
/// that lock in different orders may be told of one. So nothing is locked by the claim index, and all relays lock
/// retries and scheduled events first, then new ones by ascending id.
///
/// Large claims with nothing to pass over take a short cut: they look only behind the last new event taken. Every so
/// often, and whenever that brings too little, they look from the front again, for late commits with smaller ids and
/// for what was given back.
///
/// With partitions the short cut reads as many more ids as are others', and keeps its own. When those are too few,
/// others' rows are passed over as blocked ones are, so that a partition that lags costs the rest little.
///
/// Order: what stands before an event is read before the lock is taken, and an event is kept only when
/// everything before it was locked too. "The first row I could lock is the head" would be wrong: SKIP LOCKED hides a
/// head that another relay holds. What blocked an aggregate is remembered and looked at first the next time, one row
/// instead of all that stand in front.
class ClaimScanner final : public backends::ClaimPasses {
 public:
  /// `seed_index`: idx_status_retry_time has retry_count as third column (seed 000).
  ClaimScanner(Connection& connection, backends::Table& table, bool seed_index)
      : connection_(connection), table_(table), statements_(table.rows()), seed_index_(seed_index) {}

  /// What `front` knows is not looked for again, so it must have been read for this claim.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request, IndexFront front);
  void start_over() noexcept override;

 private:
  using Kind = IndexFront::Kind;
  using AggregateKey = std::pair<std::string, std::string>;
  struct Candidate {
    std::int64_t id;
    std::optional<Timestamp> due{};
    AggregateKey aggregate{};
    std::string publish_channel{};
    std::optional<std::string> topic{};
    std::string event_type{};
    std::string routing_key{};
    bool ours{true};  ///< of the claim's partitions
  };
  /// What stands unsettled in an aggregate, in order; `at` is the first that this claim has not passed.
  struct Front {
    std::vector<std::pair<std::int64_t, bool>> events;  ///< id, dead
    std::size_t at{0};
  };
  using Fronts = std::map<AggregateKey, Front>;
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
  [[nodiscard]] std::vector<Candidate> look_fresh();
  std::size_t take_fresh(const std::vector<Candidate>& fresh);
  Walk walk(std::int64_t after, std::int64_t until, std::size_t most) override;
  std::size_t follow(std::int64_t event_id, std::int64_t until, std::size_t most) override;

  [[nodiscard]] std::vector<Event> read_locked(Statement& scan);
  [[nodiscard]] std::vector<Candidate> read_candidates(Statement& scan);
  [[nodiscard]] std::vector<Candidate> look_timed(Source source, Place from, std::size_t most);
  [[nodiscard]] std::vector<Candidate> look_new(std::int64_t after, std::int64_t until, std::size_t most);
  [[nodiscard]] std::vector<Candidate> look_ids(std::int64_t after, std::size_t most);
  [[nodiscard]] bool is_ours(const Statement& row, int column) const;
  void find_released();
  [[nodiscard]] std::vector<Candidate> with_released(std::vector<Candidate> fresh, std::int64_t after,
                                                     std::int64_t until, std::size_t most);
  /// Takes from the candidates' front, until kQuantum are passed over, those `passed` before included.
  Looked take_candidates(const std::vector<Candidate>& candidates, std::size_t most, std::size_t passed);
  [[nodiscard]] Fronts read_fronts(const std::vector<Candidate>& candidates);
  [[nodiscard]] std::unordered_set<std::int64_t> standing_blockers(const std::vector<Candidate>& candidates);
  [[nodiscard]] bool advance(Front& front, std::optional<std::int64_t> id) const;
  [[nodiscard]] bool may_go(const Candidate& one, bool open, Fronts& fronts);
  /// Those of the chosen that nobody else holds, `most` at most.
  std::size_t lock_and_take(const std::vector<const Candidate*>& chosen, std::size_t most);
  void take(std::vector<Event> events);
  /// Returns a comparison of ids in the order of the table.
  [[nodiscard]] auto in_id_order() const {
    return [this](const auto& a, const auto& b) { return id_before_(a.id, b.id); };
  }
  Statement& add_range(Statement& look, std::int64_t after, std::int64_t until) const;
  [[nodiscard]] std::string_view fresh() const { return seed_index_ ? "AND retry_count = 0" : ""; }

  Connection& connection_;
  backends::Table& table_;
  Statements& statements_;
  bool seed_index_;
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  // Of the running claim:
  IndexFront index_front_;
  std::vector<Candidate> fresh_;  ///< the new events to take, unless some have to be passed over
  std::unordered_set<std::int64_t> taken_;
  std::unordered_set<std::uint64_t> followed_;  ///< Aggregates in which a hint can find nothing more.
  bool looking_{true};                          ///< from the front, and not only behind the last one taken
  std::chrono::steady_clock::time_point begun_{};
  // Kept between claims:
  std::map<AggregateKey, std::int64_t> blockers_;  ///< what an aggregate was last seen waiting for
  std::vector<std::int64_t> released_;             ///< how often released events were tried, when last looked for
  /// The hashed aggregates of events that were lately claimed in order. A collision only leaves an event to a sweep.
  std::unordered_map<std::int64_t, std::uint64_t> aggregates_;
  std::int64_t newest_taken_{0};
  std::size_t spare_{0};  ///< new events that others held last time: so many more are looked at
  std::chrono::steady_clock::time_point look_again_{};
  bool timed_empty_{false};
};

}  // namespace waybill::remote
