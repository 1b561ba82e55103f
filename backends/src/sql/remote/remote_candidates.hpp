#pragma once
// Reads, without locks, the events that a claim on a database server may be able to take.
//
// Due events are of three kinds. A new ("fresh") event is pending and has no due time. Retries and scheduled events
// have one, and together are called "timed".

#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "sql/remote/remote_connection.hpp"
#include "sql/remote/remote_watch.hpp"
#include "waybill/partitions.hpp"

namespace waybill::remote {

/// The columns of an event that decide whether a claim may take it.
struct Candidate {
  using AggregateKey = std::pair<std::string, std::string>;
  std::int64_t id;
  std::optional<Timestamp> due_at{};
  AggregateKey aggregate{};
  std::string publish_channel{};
  std::optional<std::string> topic{};
  std::string event_type{};
  std::string routing_key{};
  bool is_in_own_partitions{true};  ///< The event is in the claim's partitions.
};
using Candidates = std::vector<Candidate>;

/// Lists candidates for ClaimScanner, which then locks only those that it chooses. Thread-confined.
///
/// A locking read would be simpler, but it visits every index entry of a settled event that the server has not cleaned
/// up yet, and those beyond its range too. With 25,000 such entries it takes 25 ms on MariaDB and 8 ms on MySQL, where
/// a plain read takes 1 ms.
///
/// A range of ids "after 0" begins at the lowest id, which may be 0 itself.
class CandidateReader {
 public:
  static constexpr std::int64_t kMaxId = std::numeric_limits<std::int64_t>::max();

  /// `index_has_retry_count` says that the claim index, idx_status_retry_time, has retry_count as its third column.
  CandidateReader(Statements& statements, bool seed_index)
      : statements_(statements), index_has_retry_count_(seed_index) {}

  /// Starts a claim. Queries whose answer `front` already has are skipped, so it must have been read for this claim.
  void begin_claim(ClaimIndexFront front, Partitions partitions);
  [[nodiscard]] const ClaimIndexFront& front() const noexcept { return index_front_; }

  /// Reads due retries or scheduled events. With `in_order`, a later call can go on behind `time` and `id`.
  [[nodiscard]] Candidates read_due_timed(ClaimIndexFront::Kind kind, Timestamp time, std::int64_t id, bool in_order,
                                          std::size_t most);
  /// Reads up to `most` new events whose ids are greater than `after` and at most `until`.
  [[nodiscard]] Candidates read_new_events(std::int64_t after, std::int64_t until, std::size_t most);
  /// Reads only the ids of new events in the claim's partitions, but no released ones. Some may be marked as deleted.
  [[nodiscard]] Candidates read_new_event_ids(std::int64_t after, std::size_t most);
  /// Reads those of the aggregate's first `most` pending events that are due.
  [[nodiscard]] Candidates read_due_of_aggregate(const Candidate::AggregateKey& aggregate, std::int64_t from,
                                                 std::int64_t until, std::size_t most);

  /// Prepares to read released events, and returns whether there are any. These are pending events whose retry_count is
  /// not 0, because they were tried and then released or reset by hand. An index with retry_count sorts them by that
  /// count before their ids, so each count forms a run that needs a query of its own.
  bool find_released_events();
  /// Merges the released events of the same range into `fresh`, and returns the first `most` by id.
  [[nodiscard]] Candidates merge_released_events(Candidates fresh, std::int64_t after, std::int64_t until,
                                                 std::size_t most);

 private:
  [[nodiscard]] Candidates read(Statement& scan) const;
  [[nodiscard]] Candidates keep_lowest_ids(Candidates candidates, std::size_t most) const;
  [[nodiscard]] Statement& new_events_query(std::string_view columns, std::string_view kept);
  Statement& bind_id_range(Statement& query, std::int64_t after, std::int64_t until) const;

  Statements& statements_;
  bool index_has_retry_count_;
  ClaimIndexFront index_front_;
  Partitions partitions_;
  std::vector<std::int64_t> retry_counts_of_released_;  ///< The retry_count of each run of released events.
};

}  // namespace waybill::remote
