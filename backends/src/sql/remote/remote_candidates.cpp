// Implements CandidateReader, which reads from a database server, without taking locks, the events that a claim may be
// able to take.
//
// A new ("fresh") event is pending and has no due time. Retries and scheduled events have one, and are called "timed".
// A "released" event is a new one whose retry_count is not 0. If the claim index has retry_count before the id, the
// released events of each count form a "run" of their own, which needs its own query. index_front_ has the first few
// entries of that index, and saves the queries whose answer it already shows.
//
// The queries are in sql/*/queries/claim.sql, where {lean} is the list of columns. The second argument of
// Statements::get() is a constant whose address tells the variants of one query apart in the statement cache.

#include "sql/remote/remote_candidates.hpp"

#include <algorithm>
#include <bit>

namespace waybill::remote {
namespace {

constexpr std::string_view kCandidateColumns =
    "id, next_retry_time, aggregate_type, aggregate_id, publish_channel, topic, event_type, routing_key";
constexpr std::string_view kIdColumn = "id";
constexpr std::string_view kIdAndAggregateColumns = "id, aggregate_id";
constexpr std::string_view kRetryCountEqualsSql = "= ?";
constexpr std::string_view kRetryCountAtLeastSql = ">= ?";
constexpr std::size_t kMaxReleasedRetryCounts = 32;  ///< The last run covers all higher counts, so it has to be sorted.
constexpr std::size_t kExtraRowsForPartitionSkew = 25;  ///< Partitions are not filled evenly.

}  // namespace

void CandidateReader::begin_claim(ClaimIndexFront front, Partitions partitions) {
  index_front_ = std::move(front);
  partitions_ = partitions;
}

// The first page has no lower bound on the time, because MySQL's zero date sorts before any time that can be bound.
Candidates CandidateReader::read_due_timed(ClaimIndexFront::Kind kind, Timestamp time, std::int64_t id, bool in_order,
                                           std::size_t most) {
  if (index_front_.is_known_empty(kind)) return {};
  const std::string_view order = in_order ? "next_retry_time, id" : "next_retry_time";
  const bool midway = in_order && time > kFirstTime;
  const std::string_view since = midway ? "next_retry_time >= ? AND " : "";
  Statement& query = statements_.get(
      statements_.text(kind == ClaimIndexFront::Kind::retry ? "look_retries" : "look_scheduled"),
      midway ? since.data() : order.data(), {{"lean", kCandidateColumns}, {"order", order}, {"since", since}});
  if (midway) query.add(time);
  return read(query.add(std::max(time, kFirstTime)).add_id(id).add(most));
}

Candidates CandidateReader::read_new_events(std::int64_t after, std::int64_t until, std::size_t most) {
  if (index_front_.is_known_empty(ClaimIndexFront::Kind::fresh)) return {};
  return merge_released_events(
      read(bind_id_range(new_events_query(kCandidateColumns, "AND deleted = 0"), after, until).add(most)), after, until,
      most);
}

// Partitions are computed here from the aggregate's id, not by the server. So a claim that has only some of them reads
// proportionally more rows, and keeps its own.
Candidates CandidateReader::read_new_event_ids(std::int64_t after, std::size_t most) {
  constexpr ClaimIndexFront::Kind kFresh = ClaimIndexFront::Kind::fresh;
  const bool has_all = partitions_.all();
  Candidates candidates;
  if (index_front_.has_all(kFresh) && (has_all || index_front_.is_known_empty(kFresh))) {
    for (const ClaimIndexFront::Entry& one : index_front_.entries)
      if (one.kind == kFresh && one.retry_count == 0) candidates.push_back({.id = one.id});
    return keep_lowest_ids(std::move(candidates), most);
  }
  const auto own = static_cast<std::size_t>(std::max(std::popcount(partitions_.bits), 1));
  const std::size_t rows_read =
      has_all ? most : (most + most / 4 + kExtraRowsForPartitionSkew) * Partitions::kCount / own;
  const Query rows(
      bind_id_range(new_events_query(has_all ? kIdColumn : kIdAndAggregateColumns, ""), after, kMaxId).add(rows_read));
  while (candidates.size() < most && rows->next())
    if (has_all || partitions_.has(rows->text(1))) candidates.push_back({.id = rows->integer(0)});
  return candidates;
}

Candidates CandidateReader::read_due_of_aggregate(const Candidate::AggregateKey& aggregate, std::int64_t from,
                                                  std::int64_t until, std::size_t most) {
  Statement& query =
      statements_.get(statements_.text("aggregate_run"), kCandidateColumns.data(), {{"lean", kCandidateColumns}});
  return read(query.add(aggregate.first, aggregate.second).add_id(from).add_id(until).add(most));
}

// Collects the distinct retry counts of released events, with one index lookup for each, and returns whether any exist.
bool CandidateReader::find_released_events() {
  constexpr ClaimIndexFront::Kind kFresh = ClaimIndexFront::Kind::fresh;
  retry_counts_of_released_.clear();
  const auto is_released = [](const ClaimIndexFront::Entry& one) { return one.kind == kFresh && one.retry_count != 0; };
  if (index_front_.has_all(kFresh) &&
      std::none_of(index_front_.entries.begin(), index_front_.entries.end(), is_released))
    return false;
  while (index_has_retry_count_ && retry_counts_of_released_.size() < kMaxReleasedRetryCounts) {
    const auto tries =
        first_integer(statements_.named("next_released")
                          .add(retry_counts_of_released_.empty() ? -kMaxId : retry_counts_of_released_.back()));
    if (!tries) break;
    retry_counts_of_released_.push_back(*tries);
  }
  return !retry_counts_of_released_.empty();
}

Candidates CandidateReader::merge_released_events(Candidates fresh, std::int64_t after, std::int64_t until,
                                                  std::size_t most) {
  if (retry_counts_of_released_.empty()) return fresh;
  for (std::size_t run = 0; run < retry_counts_of_released_.size(); ++run) {
    const std::string_view tries = run + 1 == kMaxReleasedRetryCounts ? kRetryCountAtLeastSql : kRetryCountEqualsSql;
    Statement& query = statements_.get(statements_.text("look_released"), tries.data(),
                                       {{"lean", kCandidateColumns}, {"tries", tries}});
    for (Candidate& one : read(bind_id_range(query.add(retry_counts_of_released_[run]), after, until).add(most)))
      fresh.push_back(std::move(one));
  }
  return keep_lowest_ids(std::move(fresh), most);
}

Candidates CandidateReader::read(Statement& scan) const {
  return rows_of(scan, [this](const Statement& row) {
    return Candidate{row.integer(0),
                     row.optional_time(1),
                     {std::string(row.text(2)), std::string(row.text(3))},
                     std::string(row.text(4)),
                     row.optional_text(5),
                     std::string(row.text(6)),
                     row.optional_text(7).value_or(""),
                     partitions_.all() || partitions_.has(row.text(3))};
  });
}

Candidates CandidateReader::keep_lowest_ids(Candidates candidates, std::size_t most) const {
  std::sort(candidates.begin(), candidates.end(),
            [this](const Candidate& a, const Candidate& b) { return statements_.driver().id_before(a.id, b.id); });
  if (candidates.size() > most) candidates.resize(most);
  return candidates;
}

/// `kept` is the condition that leaves out rows which are marked as deleted. Without it, MySQL can read the ids from
/// the index alone.
Statement& CandidateReader::new_events_query(std::string_view columns, std::string_view kept) {
  return statements_.get(
      statements_.text("look_new"), columns.data(),
      {{"lean", columns}, {"fresh", index_has_retry_count_ ? "AND retry_count = 0" : ""}, {"kept", kept}});
}

/// Binds `id >= ? AND id <= ?`. An `after` of 0 means the lowest possible id, and an `until` of kMaxId the highest. Ids
/// are signed on PostgreSQL and unsigned on MySQL, which id_before(-1, 0) tells. Either way, `lowest - 1` wraps around
/// to the highest.
Statement& CandidateReader::bind_id_range(Statement& query, std::int64_t after, std::int64_t until) const {
  const std::uint64_t lowest = statements_.driver().id_before(-1, 0) ? std::uint64_t{1} << 63U : 0;
  query.add_id(static_cast<std::int64_t>(after == 0 ? lowest : static_cast<std::uint64_t>(after) + 1));
  return query.add_id(until == kMaxId ? static_cast<std::int64_t>(lowest - 1) : until);
}

}  // namespace waybill::remote
