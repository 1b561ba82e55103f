// Tells an idle relay cheaply whether a database server may have something to claim. It reads the first few entries of
// the claim index (the "front") and hashes them into "change tokens", which differ from the previous ones when there
// may be new work.

#include "remote/remote_watch.hpp"

#include <algorithm>
#include <utility>

#include "waybill/detail/hash.hpp"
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

ChangeTokens NewWorkDetector::change_tokens() {
  return std::chrono::steady_clock::now() < next_count_at_ ? tokens_for_full_front()
                                                           : tokens_from_index_front(read_claim_index_front());
}

bool NewWorkDetector::has_changes_beyond_tokens() {
  std::uint64_t expired = 0;
  for (const std::int64_t id : integers(statements_.named("expired").add(kMaxIndexFrontEntries)))
    expired = hash_combine_nonzero(expired, id);
  const bool has_expired = std::exchange(reported_expired_hash_, expired) != expired && expired != 0;
  const bool has_new_time =
      std::exchange(reported_not_yet_due_hash_, not_yet_due_hash_) != not_yet_due_hash_ && not_yet_due_hash_ != 0;
  return (was_front_truncated_ && has_changes_beyond_front()) || has_expired || has_new_time;
}

// The first count is that of the new events, and the last that of the dead ones.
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
    std::uint64_t& hash = waits ? not_yet_due_hash_ : one.kind == dead ? change_tokens.dead : change_tokens.due;
    hash = hash_combine_nonzero(hash_combine_nonzero(hash, one.id), static_cast<std::int64_t>(one.kind));
  }
  return change_tokens;
}

ChangeTokens NewWorkDetector::tokens_for_full_front() {
  backends::Statement& query = statements_.get(statements_.text("last_due"), nullptr,
                                               {{"by_tries", index_has_retry_count_ ? "retry_count DESC," : ""}});
  ChangeTokens change_tokens{.due = event_counts_hash_};
  for (const std::int64_t id : integers(query.add(kMaxIndexFrontEntries)))
    change_tokens.due = hash_combine_nonzero(change_tokens.due, id);
  return change_tokens;
}

}  // namespace waybill::remote
