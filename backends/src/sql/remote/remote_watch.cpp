// Tells an idle relay cheaply whether a database server may have something to claim. It reads the first few entries of
// the claim index (the "front") and hashes them into "change tokens", which differ from the previous ones when there
// may be new work.
//
// The claim index is ordered by status and due time, so its entries come in the order of ClaimIndexFront::Kind: new
// events (`fresh`), scheduled ones that are due and then those that are not (`_later`), dead events, and retries that
// are due and then those that are not. A front that is cut off has all events of the kinds before its last entry's.

#include "sql/remote/remote_watch.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/hash.hpp"
#include "waybill/event.hpp"

namespace waybill::remote {
namespace {

constexpr std::size_t kMaxIndexFrontEntries = 32;
/// Counting costs the server several times as much as a look at one end of the index.
constexpr std::chrono::milliseconds kEventCountInterval{100};

/// The result is never 0, which stands for no events.
std::uint64_t hash_combine_nonzero(std::uint64_t hash, std::int64_t number) {
  hash = (hash ^ static_cast<std::uint64_t>(number)) * detail::kFnvPrime;
  return (hash ^ (hash >> 29U)) | (1ULL << 63U);
}

/// The query `index_front` has four columns: the status (pending or failed), whether the event is due (NULL if it has
/// no due time), the id, and the retry_count (0 if the index lacks it).
ClaimIndexFront::Kind kind_of_index_entry(const backends::Statement& row) {
  using enum ClaimIndexFront::Kind;
  const bool pending = static_cast<Status>(row.integer(0)) == Status::pending;
  if (row.is_null(1)) return pending ? fresh : dead;
  if (row.integer(1) != 0) return pending ? scheduled : retry;
  return pending ? scheduled_later : retry_later;
}

}  // namespace

bool ClaimIndexFront::is_known_empty(Kind kind) const noexcept {
  return has_all(kind) &&
         std::none_of(entries.begin(), entries.end(), [&](const Entry& one) { return one.kind == kind; });
}

// The query limits pending and failed events separately, so its rows are put into the order of the index and cut here.
ClaimIndexFront NewWorkDetector::read_claim_index_front() {
  backends::Statement& query = statements_.get(statements_.text("index_front"), nullptr,
                                               {{"tries", index_has_retry_count_ ? "retry_count" : "0"}});
  ClaimIndexFront front;
  front.entries = rows_of(query.add(kMaxIndexFrontEntries, kMaxIndexFrontEntries), [](const backends::Statement& row) {
    return ClaimIndexFront::Entry{row.integer(2), kind_of_index_entry(row), row.integer(3)};
  });
  std::stable_sort(front.entries.begin(), front.entries.end(),
                   [](const ClaimIndexFront::Entry& a, const ClaimIndexFront::Entry& b) { return a.kind < b.kind; });
  if (front.entries.size() > kMaxIndexFrontEntries) front.entries.resize(kMaxIndexFrontEntries);
  front.first_incomplete_kind =
      front.entries.size() < kMaxIndexFrontEntries ? ClaimIndexFront::Kind::end : front.entries.back().kind;
  return front;
}

ChangeTokens NewWorkDetector::tokens_at_claim(const ClaimIndexFront& front, Timestamp now) {
  last_claim_at_ = now;
  const ChangeTokens change_tokens = tokens_from_index_front(front);
  reported_not_yet_due_hash_ = not_yet_due_hash_;
  reported_due_count_ = 0;
  return change_tokens;
}

// `next_count_at_` is set only while due events fill the front. The front and the counts are then not read again before
// that time.
ChangeTokens NewWorkDetector::change_tokens() {
  return std::chrono::steady_clock::now() < next_count_at_ ? tokens_for_full_front()
                                                           : tokens_from_index_front(read_claim_index_front());
}

// Compares hashes of the expired leases, and of the front's events that are not due yet, with those that were last
// reported. So each change is reported once.
bool NewWorkDetector::has_changes_beyond_tokens() {
  std::uint64_t expired = 0;
  for (const std::int64_t id : integers(statements_.named("expired").add(kMaxIndexFrontEntries)))
    expired = hash_combine_nonzero(expired, id);
  const bool has_expired = std::exchange(reported_expired_hash_, expired) != expired && expired != 0;
  const bool has_new_time =
      std::exchange(reported_not_yet_due_hash_, not_yet_due_hash_) != not_yet_due_hash_ && not_yet_due_hash_ != 0;
  return (was_front_truncated_ && has_changes_beyond_front()) || has_expired || has_new_time;
}

// Returns whether more events have become due, or fewer are dead, than at the last call. A dead event that has gone may
// have unblocked its aggregate.
//
// The query `claimable_counts` returns one row of capped counts. The first is that of the new events, and the last that
// of the dead ones. Those in between (their number depends on the dialect) count the events that have become due since
// the last claim.
bool NewWorkDetector::has_changes_beyond_front() {
  const backends::Query row(statements_.named("claimable_counts").add(last_claim_at_, last_claim_at_));
  if (!row->next()) return false;
  const int last = row->columns() - 1;
  std::int64_t due = 0;
  for (int column = 1; column < last; ++column) due += row->integer(column);
  const std::int64_t dead = row->integer(last);
  const bool has_due = std::exchange(reported_due_count_, due) < due;
  return std::exchange(reported_dead_count_, dead).value_or(dead) > dead || has_due;
}

ChangeTokens NewWorkDetector::tokens_from_index_front(const ClaimIndexFront& front) {
  using enum ClaimIndexFront::Kind;
  next_count_at_ = {};
  not_yet_due_hash_ = 0;
  was_front_truncated_ = front.first_incomplete_kind != end;
  if (!front.has_all(scheduled)) {
    event_counts_hash_ = 0;
    for (const backends::Query row(statements_.named("claimable_counts").add(last_claim_at_, last_claim_at_));
         row->next();)
      for (int column = 0; column < row->columns(); ++column)
        event_counts_hash_ = hash_combine_nonzero(event_counts_hash_, row->integer(column));
    next_count_at_ = std::chrono::steady_clock::now() + kEventCountInterval;
    return tokens_for_full_front();
  }
  ChangeTokens change_tokens;
  for (const ClaimIndexFront::Entry& one : front.entries) {
    const bool waits = one.kind == scheduled_later || one.kind == retry_later;
    std::uint64_t& hash = waits              ? not_yet_due_hash_
                          : one.kind == dead ? change_tokens.dead_events_hash
                                             : change_tokens.due_events_hash;
    hash = hash_combine_nonzero(hash_combine_nonzero(hash, one.id), static_cast<std::int64_t>(one.kind));
  }
  return change_tokens;
}

// Computes the tokens while due events that nobody takes fill the whole front, so that a new event would never show in
// it. They hash the last counts, and the ids at the far end of the due pending events.
ChangeTokens NewWorkDetector::tokens_for_full_front() {
  backends::Statement& query = statements_.get(statements_.text("last_due"), nullptr,
                                               {{"by_tries", index_has_retry_count_ ? "retry_count DESC," : ""}});
  ChangeTokens change_tokens{.due_events_hash = event_counts_hash_};
  for (const std::int64_t id : integers(query.add(kMaxIndexFrontEntries)))
    change_tokens.due_events_hash = hash_combine_nonzero(change_tokens.due_events_hash, id);
  return change_tokens;
}

}  // namespace waybill::remote
