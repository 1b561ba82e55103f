// Implements ClaimPasses, the order in which every SQL store looks for events to claim. A "pass" is one scan for one
// kind of due event: retries, scheduled events or new events.
//
// Retries and scheduled events are each scanned by due time for their share of the batch. New events get the rest, and
// room that is still free then goes to the first two kinds. A scan (a "walk") skips the events that are blocked, such
// as those behind an earlier event of their aggregate. After kQuantum of those it stops, and the next claim resumes
// there. Each database implements the scans themselves.
//
// With ordering, a claim takes an aggregate's events by rising ids. If their due times are in another order, a walk
// skips many for each one that it can take. The events that such a walk claims are remembered as "costly heads". Once
// one is settled, the next events of its aggregate are read directly, without another walk.

#include "sql/claim/claim_passes.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/claim_selection.hpp"
#include "core/internal/write_once_table.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {
namespace {

/// The ids of an existing table may be unsigned.
std::int64_t id_before(std::int64_t id) { return static_cast<std::int64_t>(static_cast<std::uint64_t>(id) - 1); }

}  // namespace

void ClaimPasses::start_over() noexcept {
  retry_scan_ = scheduled_scan_ = DueTimeScanState{};
  cursor_.start_over();
}

void ClaimPasses::reset_cursors_if_changed(const ClaimRequest& request) {
  // The limits of endpoints are left out of the comparison. They change with each probe, and a cursor that was reset
  // each time would never get past a backlog.
  const auto alike = [](const RouteRule& a, const RouteRule& b) {
    return a.pattern == b.pattern && a.take == b.take && !a.endpoints == !b.endpoints;
  };
  const bool scans_all = std::exchange(last_request_.full_scan, request.full_scan) != request.full_scan;
  if (!std::equal(last_request_.routes.begin(), last_request_.routes.end(), request.routes.begin(),
                  request.routes.end(), alike) ||
      request.ordering != last_request_.ordering || request.dead_head != last_request_.dead_head ||
      request.partitions != last_request_.partitions) {
    last_request_ = request;
    start_over();
  }
  std::uint64_t recoveries = 0;
  std::size_t open = 0;
  for (const RouteRule& rule : request.routes) {
    if (!rule.endpoints) continue;
    recoveries += rule.endpoints->recoveries;
    for (const auto& [endpoint, most] : rule.endpoints->most) open += most != 0 ? 1 : 0;
  }
  // An endpoint that has recovered, or that may be probed again, can take events that earlier claims have skipped.
  if (std::exchange(seen_recovery_count_, recoveries) != recoveries || scans_all) cursor_.request_sweep();
  if (std::exchange(open_endpoint_count_, open) < open) note_change();
}

ClaimResult ClaimPasses::run_passes(const ClaimRequest& request, Timestamp now) {
  request_ = &request;
  now_ = now;
  result_ = ClaimResult{};
  rows_to_skip_->last_claim_written_ids.clear();
  if (scope_of(request) == ClaimRestriction::Scope::listed) {
    budget_ = ClaimBudget();
    take_listed(request.restriction->ids);
    return std::move(result_);
  }
  reset_cursors_if_changed(request);
  quota_ = EndpointQuota(request.routes);
  budget_ = ClaimBudget(request);
  has_drawn_probes_ = false;
  constrained_ = request.newest_first || request.probe_seed != 0 || request.ordering != Ordering::none ||
                 !accepts_all(request.routes) || !rows_to_skip_->skipped_ids.empty();
  takes_new_ = scope_of(request) == ClaimRestriction::Scope::all;
  for (DueTimeScanState* timed : {&retry_scan_, &scheduled_scan_}) timed->has_more = timed->is_exhausted = false;
  const ClaimShares shares = claim_shares(request.limit, request.retry_percent, claim_count_++);
  if (begin_passes()) {
    budget_.begin_share(shares.retries);
    claim_by_due_time(Source::retries, std::min(shares.retries, left()));
    budget_.begin_share(shares.scheduled);
    claim_by_due_time(Source::scheduled, std::min(shares.scheduled, left()));
  }
  budget_.begin_new();
  if (request.needs_followers) claim_followers();
  if (takes_new_ && request.newest_first) claim_newest();
  // take_new() returns false if no further rows may be locked after the new events.
  if (!takes_new_ || take_new()) fill_unused_share(0);
  if (retry_scan_.has_more || scheduled_scan_.has_more || budget_.whole().spent()) result_.more = true;
  end_passes();
  return std::move(result_);
}

// Claims up to `most` retries or scheduled events, from the place where the last walk of that kind stopped.
void ClaimPasses::claim_by_due_time(Source source, std::size_t most) {
  DueTimeScanState& timed = source == Source::retries ? retry_scan_ : scheduled_scan_;
  if (source == Source::retries) most = std::min(most, quota_.retries_left());
  if (source == Source::retries && most != 0 && request_->probe_seed != 0 && !std::exchange(has_drawn_probes_, true))
    most -= claim_probes(most);
  const bool follows = source == Source::scheduled && request_->ordering == Ordering::aggregate;
  if (follows) most -= claim_after_settled_heads(most);
  if (most == 0 || timed.is_exhausted) return;
  const std::size_t before = result_.events.size();
  quota_.ask_for_retries(source == Source::retries);
  const TimedWalk walk = walk_timed(source, timed.resume_position, most);
  quota_.ask_for_retries(false);
  if (follows && is_walk_wasteful(walk.passed, result_.events.size() - before)) remember_costly_heads(before);
  // The state is {place, more, done}. At the end of the rows, the place is reset. This claim then walks them once more
  // only if the walk began at the first row and skipped some. Before the end, the place moves only if the walk skipped
  // many rows. Otherwise the next claim starts from the same place.
  if (walk.at_end)
    timed = {{}, false, timed.resume_position.id != 0 || walk.passed == 0};
  else if (walk.passed >= kQuantum)
    timed = {walk.last, true, false};
}

// Each walk begins just before a drawn event, so it takes the next one if that is blocked.
std::size_t ClaimPasses::claim_probes(std::size_t most) {
  const std::vector<Place> due = list_due_retries(kMaxEventsSearched);
  std::vector<std::int64_t> ids;
  for (const Place& one : due) ids.push_back(one.id);
  const std::size_t before = result_.events.size();
  quota_.ask_for_retries(true);
  for (const std::size_t at : draw_probes(ids, request_->probe_seed))
    if (result_.events.size() - before < most && left() > 0)
      (void)walk_timed(Source::retries, {due[at].time, id_before(ids[at])}, 1);
  quota_.ask_for_retries(false);
  return result_.events.size() - before;
}

// A walk would not get to them behind many blocked events, and the cursor may have passed them while they were blocked.
void ClaimPasses::claim_followers() {
  for (std::size_t at = 0, heads = result_.events.size(); at < heads && left() > 0; ++at) {
    const std::int64_t id = result_.events[at].id;
    (void)follow({&id, 1}, kNoEnd, left());
  }
}

// The cursor does not learn of these walks, and the passes that follow fill the rest of the claim as usual.
void ClaimPasses::claim_newest() {
  if (left() == 0) return;
  const std::vector<std::int64_t> ids = list_new_events(kMaxEventsSearched);
  for (std::size_t tried = 1; tried <= std::min(ids.size(), kMaxNewestTried) && left() > 0; ++tried) {
    const std::int64_t id = ids[ids.size() - tried];
    if (request_->ordering == Ordering::none || follow({&id, 1}, kNoEnd, 1) == 0) (void)walk(id_before(id), id, 1);
  }
}

// Claims the events that follow settled costly heads in their aggregates, and returns how much of `most` that has used.
// The last event of each run becomes the next costly head.
std::size_t ClaimPasses::claim_after_settled_heads(std::size_t most) {
  std::size_t used = 0;
  while (!settled_head_ids_.empty() && used < most) {
    const std::size_t before = result_.events.size();
    used += follow(settled_head_ids_, kNoEnd, most - used);
    if (used < most) settled_head_ids_.pop_back();  // Otherwise the next pass may have room for more of it.
    if (result_.events.size() > before) remember_costly_heads(result_.events.size() - 1);
  }
  return used;
}

void ClaimPasses::remember_costly_heads(std::size_t first) {
  constexpr std::size_t kMaxRememberedHeads = 10'000;  // Bounds the sets, since other connections settle some heads.
  if (costly_head_ids_.size() > kMaxRememberedHeads) costly_head_ids_.clear();
  if (settled_head_ids_.size() > kMaxRememberedHeads) settled_head_ids_.clear();
  for (const Event& event : std::span(result_.events).subspan(first)) costly_head_ids_.insert(event.id);
}

void ClaimPasses::fill_unused_share(std::size_t kept) {
  budget_.begin_lending();
  if (count_fitting_byte_budget(left()) <= kept) return;
  for (const Source source : {Source::retries, Source::scheduled})
    claim_by_due_time(source, left() - std::min(kept, left()));
}

void ClaimPasses::note_written(const std::vector<Event>& events) {
  for (const Event& event : events) rows_to_skip_->last_claim_written_ids.push_back(event.id);
}

void ClaimPasses::add_claimed(std::vector<Event> events) {
  for (Event& event : events) {
    // The transition cannot fail, since the scans select only claimable rows.
    (void)apply(event, CommandInput{Command::claim, now_, request_->owner, 0, request_->lease, {}, {}});
    event.update_time = now_;
    result_.events.push_back(std::move(event));
  }
}

}  // namespace waybill::backends
