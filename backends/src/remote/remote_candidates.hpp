#pragma once
// Reads, without locks, the events that a claim on a server may be able to take.

#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "remote/remote_connection.hpp"
#include "remote/remote_watch.hpp"
#include "waybill/partitions.hpp"

namespace waybill::remote {

struct Candidate {
  using AggregateKey = std::pair<std::string, std::string>;
  std::int64_t id;
  std::optional<Timestamp> due{};
  AggregateKey aggregate{};
  std::string publish_channel{};
  std::optional<std::string> topic{};
  std::string event_type{};
  std::string routing_key{};
  bool ours{true};  ///< The event is in the claim's partitions.
};
using Candidates = std::vector<Candidate>;

/// Thread-confined. A range of ids after 0 begins at the lowest id, which may be 0 itself.
///
/// A locking read would walk each entry that is settled but not purged yet, and to find the end of its range those
/// behind it too: 25 times as long as a plain one on MariaDB, 7 times on MySQL (25,000 such entries: 25, 8 and 1 ms).
class CandidateReader {
 public:
  static constexpr std::int64_t kNoEnd = std::numeric_limits<std::int64_t>::max();

  /// `seed_index`: idx_status_retry_time has retry_count as its third column.
  CandidateReader(Statements& statements, bool seed_index) : statements_(statements), seed_index_(seed_index) {}

  /// What `front` knows is not looked for again, so it must have been read for this claim.
  void begin_claim(IndexFront front, Partitions partitions);
  [[nodiscard]] const IndexFront& front() const noexcept { return front_; }

  /// Reads due retries or scheduled events. With `in_order`, a later call can go on behind `time` and `id`.
  [[nodiscard]] Candidates timed(IndexFront::Kind kind, Timestamp time, std::int64_t id, bool in_order,
                                 std::size_t most);
  [[nodiscard]] Candidates fresh(std::int64_t after, std::int64_t until, std::size_t most);
  /// Reads only the ids of new events in the claim's partitions, but no released ones. Some may be marked as deleted.
  [[nodiscard]] Candidates fresh_ids(std::int64_t after, std::size_t most);
  /// Reads those of the aggregate's first `most` pending events that are due.
  [[nodiscard]] Candidates run_of(const Candidate::AggregateKey& aggregate, std::int64_t until, std::size_t most);

  /// With the seed's index, new events that were tried before (and released, or set back by hand) stand in runs of
  /// their own: by how often they were tried, and only then by id. Finds those runs, and returns whether there are any.
  bool find_released();
  /// Returns the first `most` of these and of the released events in the same range.
  [[nodiscard]] Candidates with_released(Candidates fresh, std::int64_t after, std::int64_t until, std::size_t most);

 private:
  [[nodiscard]] Candidates read(Statement& scan) const;
  [[nodiscard]] Candidates first_by_id(Candidates candidates, std::size_t most) const;
  [[nodiscard]] Statement& look_new(std::string_view columns, std::string_view kept);
  Statement& add_range(Statement& look, std::int64_t after, std::int64_t until) const;

  Statements& statements_;
  bool seed_index_;
  IndexFront front_;
  Partitions partitions_;
  std::vector<std::int64_t> released_;  ///< How often the released events of each run were tried.
};

}  // namespace waybill::remote
