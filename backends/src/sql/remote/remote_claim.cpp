// Implements ClaimScanner, which claims a batch of due events on a database server. ClaimPasses
// (sql/claim/claim_passes.hpp) decides how many retries, scheduled events and new events a batch gets. It calls
// begin_passes(), walk_timed() for the first two kinds, take_new() and end_passes(). This file finds the events: it
// reads a page of candidates without locks, skips ("passes") those that are blocked, and locks and updates the rest.
// Such a scan is called a walk. It skips at most kQuantum blocked rows, and a later claim resumes it.
//
// New events are found in one of two ways:
// - If ordering, routes or the like may block events (constrained_), the walks go through NewEventCursor, which
//   remembers how far the blocked rows reach.
// - Otherwise only ids are read, and locked as they come. A large claim takes a shortcut, and reads only the ids after
//   highest_claimed_new_id_, which avoids the dead index entries of settled events. At intervals, and whenever that
//   finds too little, it scans from the start (scans_from_start_). That finds late commits with lower ids, and
//   "released" events: those that are new again after an attempt.
//
// left() is the room that remains in the batch. The named statements are in sql/*/queries/claim.sql.

#include "sql/remote/remote_claim.hpp"

#include <algorithm>
#include <limits>

#include "core/internal/write_once_table.hpp"
#include "sql/event_row.hpp"

namespace waybill::remote {
namespace {

constexpr int kServerTimeColumnIndex = 27;  // The column after kEventColumns has the server's time.
constexpr std::size_t kMinCandidatesPerPage = 50;
/// Claims from this size on take short cuts; smaller ones gain nothing by them.
constexpr std::size_t kMinClaimSizeForShortcut = 32;
constexpr Pacing kFullScanPacing{20, std::chrono::milliseconds{200}, std::chrono::seconds{5}};
/// A subscription locks a delayed event for a moment when it falls due, just when a route comes for it too. The end of
/// that lock changes no row, so nothing would wake the route before its next poll.
constexpr Duration kPauseAfterMissedLock = std::chrono::milliseconds{50};
constexpr std::int32_t kInt32Max = std::numeric_limits<std::int32_t>::max();

/// Returns how many candidates to read next. With ordering each candidate costs a look-up in its aggregate, so the
/// first page is only as large as needed. Later pages grow, so that skipping many rows takes few round trips.
std::size_t next_candidate_page_size(std::size_t last, std::size_t most, std::size_t passed) {
  return std::min(last == 0 ? std::max(most, kMinCandidatesPerPage) : 4 * last,
                  backends::NewEventCursor::kQuantum - passed);
}

}  // namespace

ClaimScanner::ClaimScanner(Connection& connection, backends::Table& table, bool seed_index)
    : connection_(connection),
      table_(table),
      statements_(table.rows()),
      candidate_reader_(statements_, seed_index),
      holding_(statements_, seed_index),
      full_scan_pacer_(kFullScanPacing, stopwatch_of(connection.clock())) {}

void ClaimScanner::start_over() noexcept {
  ClaimPasses::start_over();
  order_check_.start_over();
  highest_claimed_new_id_ = 0;
  full_scan_pacer_.make_due();
}

ClaimResult ClaimScanner::claim(const ClaimRequest& request, ClaimIndexFront front) {
  candidate_reader_.begin_claim(std::move(front), request.partitions);
  order_check_.begin_claim(request, connection_.now());
  exhausted_aggregates_.clear();
  has_missed_newly_due_ = false;
  aggregate_by_hint_id_.clear();
  return run_passes(request, connection_.now());
}

// Chooses how this claim finds new events. Returns false to leave out the shares of retries and scheduled events, which
// a claim on the shortcut does if the last claim found none of them.
bool ClaimScanner::begin_passes() {
  full_scan_pacer_.begin();
  holding_.begin_claim(*request_, now_);
  scans_from_start_ = request_->limit < kMinClaimSizeForShortcut || full_scan_pacer_.is_due() ||
                      candidate_reader_.front().has_all(Kind::fresh);
  if (!takes_new_) constrained_ = scans_from_start_ = true;
  new_candidates_ = constrained_ ? Candidates{} : read_new_candidates();
  if (!request_->partitions.all() && new_candidates_.size() < request_->limit) constrained_ = true;
  return constrained_ || scans_from_start_ || !last_timed_pass_was_empty_;
}

// Returns whether retries and scheduled events may still be locked afterwards, to fill the remaining room.
bool ClaimScanner::take_new() {
  last_timed_pass_was_empty_ = result_.events.empty();
  if (constrained_) {
    claim_new_through_cursor();
    return true;
  }
  fill_unused_share(new_candidates_.size());  // New events are locked last, in one order by all relays.
  return claim_new_candidates(new_candidates_) == 0;
}

std::vector<ClaimScanner::Place> ClaimScanner::list_due_retries(std::size_t most) {
  std::vector<Place> due;
  for (const Candidate& one : candidate_reader_.read_due_timed(Kind::retry, Place{}.time, Place{}.id, true, most))
    due.push_back({one.due_at.value_or(Place{}.time), one.id});
  return due;
}

std::vector<std::int64_t> ClaimScanner::list_new_events(std::size_t most) {
  std::vector<std::int64_t> ids;
  for (const Candidate& one : candidate_reader_.read_new_event_ids(0, most)) ids.push_back(one.id);
  return ids;
}

void ClaimScanner::take_listed(std::span<const std::int64_t> ids) {
  backends::in_parts(ids, [&](std::span<const std::int64_t> part) {
    std::vector<Event> locked =
        read_locked_events(statements_.named_list("lock_rows", part.size()).add_list(part).add(part.size()));
    std::erase_if(locked, [this](const Event& event) { return !takes_listed(*request_, event); });
    write_claims(std::move(locked));
  });
}

void ClaimScanner::end_passes() {
  if (left() > 0 && !scans_from_start_) {  // Other relays took those ids, but earlier ones may be left.
    result_.more = true;
    full_scan_pacer_.make_due();
  }
  const bool none_waits = candidate_reader_.front().is_known_empty(Kind::scheduled_later) &&
                          candidate_reader_.front().is_known_empty(Kind::retry_later);
  if (left() > 0 && !result_.more && !none_waits) result_.next_due = first_time(statements_.named("next_due"));
  if (has_missed_newly_due_)
    result_.next_due = std::min(result_.next_due.value_or(Timestamp::max()), now_ + kPauseAfterMissedLock);
  if (scans_from_start_) full_scan_pacer_.end();
  std::sort(result_.events.begin(), result_.events.end(),
            [this](const Event& a, const Event& b) { return id_before_(a.id, b.id); });
  if (!request_->partitions.all())
    for (const Event& event : result_.events)
      if (!event.next_retry_time) highest_claimed_new_id_ = std::max(highest_claimed_new_id_, event.id, id_before_);
}

// Runs a locking SELECT, and returns as many of its events as the byte budget allows. Sets now_ to the server's time.
std::vector<Event> ClaimScanner::read_locked_events(Statement& scan) {
  std::vector<Event> events;
  std::size_t count = 0;
  std::uint64_t bytes = 0;
  for (const Query rows(scan.streamed()); rows->next(); ++count) {
    Event event = backends::read_event(*rows);
    bytes += content_bytes(event);
    if (budget_.pass().spent()) continue;  // Its lock ends with the transaction.
    budget_.take(event);
    events.push_back(std::move(event));
    now_ = rows->time(kServerTimeColumnIndex);
  }
  if (count != 0) average_event_bytes_ = static_cast<std::size_t>(bytes / count);
  return events;
}

// The UPDATE names the rows by their primary key. A range over the claim index would lock rows that others hold.
void ClaimScanner::write_claims(std::vector<Event> events) {
  if (events.empty()) return;
  note_written(events);
  Statement& rows = statements_.named_list("claim_rows", events.size());
  rows.add(request_->owner, now_ + request_->lease, now_, now_);
  rows.add_list(events, [](const Event& event) { return event.id; });
  if (rows.run() != events.size())
    throw StorageError(ErrorCode::corrupt, "claim: an index and its table disagree; check and repair the table");
  for (Event& event : events) {
    event.version %= kInt32Max;  // The UPDATE wraps the version in the same way.
    event.retry_count = std::min(event.retry_count, kInt32Max - 1);
    if (request_->ordering == Ordering::aggregate) order_check_.record_claimed(event);
  }
  add_claimed(std::move(events));
}

ClaimScanner::TimedWalk ClaimScanner::walk_timed(Source source, Place from, std::size_t most) {
  const Kind kind = source == Source::retries ? Kind::retry : Kind::scheduled;
  TimedWalk walk{from};
  for (std::size_t page = 0; most > 0 && walk.passed < kQuantum && !walk.at_end;) {
    page = next_candidate_page_size(page, most, walk.passed);
    const Candidates candidates =
        candidate_reader_.read_due_timed(kind, walk.last.time, walk.last.id, constrained_, page);
    const CandidateCounts counts = claim_candidates(candidates, most, walk.passed, kind == Kind::retry);
    if (budget_.pass().spent()) break;
    most -= counts.claimed;
    // Rows that others hold count too.
    walk.passed += constrained_ ? counts.skipped : counts.examined - counts.claimed;
    walk.at_end = counts.examined == candidates.size() && candidates.size() < page;
    if (constrained_ && counts.examined > 0)
      walk.last = {candidates[counts.examined - 1].due_at.value_or(walk.last.time), candidates[counts.examined - 1].id};
  }
  return walk;
}

/// Claims new events through the cursor, which skips blocked ones. Released events are included in each scan from the
/// start, and whenever the other events do not fill the claim.
void ClaimScanner::claim_new_through_cursor() {
  if (left() == 0) return;
  if (scans_from_start_) candidate_reader_.find_released_events();
  if (cursor_.take(*this, now_, left())) result_.more = true;
  if (scans_from_start_ || left() == 0) return;
  scans_from_start_ = true;
  if (candidate_reader_.find_released_events() && cursor_.take(*this, now_, left())) result_.more = true;
}

/// Returns the new events after the last one that was taken, or from the start of the index if those are too few.
Candidates ClaimScanner::read_new_candidates() {
  const std::size_t most = request_->limit + extra_candidates_to_read_;
  if (!scans_from_start_) {
    Candidates behind = candidate_reader_.read_new_event_ids(highest_claimed_new_id_, most);
    if (behind.size() >= request_->limit) return behind;
    scans_from_start_ = true;
  }
  candidate_reader_.find_released_events();
  Candidates fresh =
      candidate_reader_.merge_released_events(candidate_reader_.read_new_event_ids(0, most), 0, kNoEnd, most);
  std::erase_if(fresh, [](const Candidate& one) { return !one.is_in_own_partitions; });
  return fresh;
}

// Claims from the listed new events, skipping those that other relays hold, and returns how many it has taken. `last`
// is the last candidate that the locking read has reached. The next claim reads as many extra candidates as were
// skipped up to there. If room is left and there may be more events, a walk goes on behind `last`.
std::size_t ClaimScanner::claim_new_candidates(const Candidates& fresh) {
  budget_.begin_new();
  const std::size_t before = result_.events.size();
  const std::size_t wanted = count_fitting_byte_budget(left());
  if (wanted == 0 || fresh.empty()) return 0;
  std::vector<const Candidate*> chosen;
  for (const Candidate& one : fresh) chosen.push_back(&one);
  const std::size_t taken = lock_and_claim(chosen, wanted);
  const std::int64_t last = taken < wanted && left() > 0 ? fresh.back().id : result_.events.back().id;
  const auto seen = std::upper_bound(fresh.begin(), fresh.end(), last,
                                     [&](std::int64_t id, const Candidate& one) { return id_before_(id, one.id); });
  extra_candidates_to_read_ = std::min(static_cast<std::size_t>(seen - fresh.begin()) - taken, kQuantum);
  highest_claimed_new_id_ = std::max(highest_claimed_new_id_, last, id_before_);
  if (left() > 0 && (fresh.size() >= request_->limit || seen != fresh.end()))
    highest_claimed_new_id_ = std::max(highest_claimed_new_id_, walk(last, kNoEnd, left()).last_id, id_before_);
  return result_.events.size() - before;
}

ClaimScanner::Walk ClaimScanner::walk(std::int64_t after, std::int64_t until, std::size_t most) {
  Walk walk;
  walk.last_id = after;
  foreign_count_ = 0;
  for (std::size_t page = 0; walk.taken < most && walk.walked < kQuantum && !walk.at_end;) {
    page = next_candidate_page_size(page, most, walk.walked);
    const Candidates candidates = candidate_reader_.read_new_events(walk.last_id, until, page);
    const CandidateCounts counts = claim_candidates(candidates, most - walk.taken, walk.walked);
    if (budget_.pass().spent()) {  // Some chosen rows may be left. The next walk sees them again.
      walk.taken = most;
      break;
    }
    walk.taken += counts.claimed;
    walk.walked += counts.skipped;
    walk.foreign = foreign_count_;
    walk.at_end = counts.examined == candidates.size() && candidates.size() < page;
    if (counts.examined > 0) walk.last_id = candidates[counts.examined - 1].id;
  }
  return walk;
}

// A hint is the id of a settled event, whose aggregate may now move on. Each aggregate is queried at most once in a
// claim unless it fills the room, because that query is slow while an old snapshot is open.
std::size_t ClaimScanner::follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) {
  const std::optional<Candidate::AggregateKey>& aggregate = aggregate_of_last_hint(hints);
  if (!aggregate || exhausted_aggregates_.contains(*aggregate)) return 0;
  const std::size_t fit = count_fitting_byte_budget(most);
  // If the aggregate may begin with many scheduled events, the search begins at the settled one.
  const auto claim_from = [&](std::int64_t first) {
    Candidates run = candidate_reader_.read_due_of_aggregate(*aggregate, first, until, most);
    if (!takes_new_)
      run.erase(std::find_if(run.begin(), run.end(), [](const Candidate& one) { return !one.due_at; }), run.end());
    return claim_candidates(run, most, 0).claimed;
  };
  std::size_t taken = claim_from(holding_.reads_by_state() ? hints.back() : 0);
  // Among scheduled events, the next to go may be anywhere.
  if (const auto next = order_check_.next_among_scheduled(*aggregate); next && taken == 0) taken = claim_from(*next);
  if (budget_.pass().spent() || taken == fit) return most;
  exhausted_aggregates_.insert(*aggregate);
  return taken;
}

// Hints are followed from the last to the first. So the aggregates of about a batch of them are read in one statement,
// and kept for the rest of the claim.
const std::optional<Candidate::AggregateKey>& ClaimScanner::aggregate_of_last_hint(
    std::span<const std::int64_t> hints) {
  if (!aggregate_by_hint_id_.contains(hints.back())) {
    const auto ids = hints.last(
        std::min(hints.size(), std::clamp(request_->limit, kMinCandidatesPerPage, backends::kMaxListPlaceholders)));
    for (const std::int64_t id : ids) aggregate_by_hint_id_.try_emplace(id);
    for (const Query row(statements_.named_list("aggregates_of", ids.size()).add_list(ids)); row->next();)
      aggregate_by_hint_id_[row->integer(0)].emplace(row->text(1), row->text(2));
  }
  return aggregate_by_hint_id_.at(hints.back());
}

ClaimScanner::CandidateCounts ClaimScanner::claim_candidates(const Candidates& candidates, std::size_t most,
                                                             std::size_t passed, bool are_retries) {
  most = count_fitting_byte_budget(most);
  if (request_->ordering == Ordering::aggregate) order_check_.read_unfinished_prefixes(candidates);
  std::vector<const Candidate*> chosen;
  CandidateCounts counts;
  while (counts.examined < candidates.size() && chosen.size() < most && passed + counts.skipped < kQuantum) {
    const Candidate& one = candidates[counts.examined++];
    const bool is_ours = accepts(request_->routes, one.publish_channel, one.topic);
    foreign_count_ += is_ours ? 0 : 1;
    const bool open = is_ours && one.is_in_own_partitions && !is_passed(one.id) &&
                      quota_.allows(one.publish_channel, one.topic, one.event_type, one.routing_key);
    const auto was_overtaken = [&] {
      return !are_retries && one.due_at && holding_.was_overtaken(one.aggregate.first, one.aggregate.second, one.id);
    };
    if (request_->ordering == Ordering::none ? open : order_check_.may_claim(one, open && !was_overtaken())) {
      chosen.push_back(&one);
      quota_.take();
    } else {
      ++counts.skipped;
    }
  }
  counts.claimed = lock_and_claim(chosen, chosen.size());
  if (!are_retries && counts.claimed < chosen.size())
    for (const Candidate* one : chosen)
      has_missed_newly_due_ = has_missed_newly_due_ || one->due_at > now_ - std::chrono::seconds{1};
  return counts;
}

std::size_t ClaimScanner::lock_and_claim(const std::vector<const Candidate*>& chosen, std::size_t most) {
  std::vector<std::int64_t> ids;
  ids.reserve(chosen.size());
  for (const Candidate* one : chosen) ids.push_back(one->id);
  // lock_rows skips what is locked in the delivery table only, and the claim would wait at the user's row.
  if (table_.writes_back_claims())
    std::erase_if(ids, [others = table_.try_lock_rows(ids)](std::int64_t id) { return others.contains(id); });
  if (ids.empty()) return 0;
  std::vector<Event> locked =
      read_locked_events(statements_.named_list("lock_rows", ids.size()).add_list(ids).add(most));
  if (request_->ordering == Ordering::aggregate) order_check_.drop_events_after_gaps(chosen, locked);
  const std::size_t count = locked.size();
  write_claims(std::move(locked));
  return count;
}

}  // namespace waybill::remote
