// Implements NewEventCursor, which lets a claim skip a long run of blocked new events instead of reading it each time.
//
// A "walk" is one scan in the order of ids, which gives up after skipping kQuantum blocked rows. The cursor is then set
// there, and from then on a claim looks in three places:
// - It follows "hints": the ids of events that this relay has settled, whose aggregates may be unblocked now.
// - A "sweep" rereads the rows before the cursor, one walk for each claim, to find those that others have unblocked. It
//   pauses in proportion to the rows that it has skipped.
// - It reads the "tail": the rows after the cursor, where new events arrive.
#include "sql/claim/new_event_cursor.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "core/internal/pacer.hpp"

namespace waybill::backends {
namespace {

/// A sweep is paced by the rows that it walks and by the store's time, so that a simulation can repeat it.
constexpr Duration kAssumedScanTimePerRow{3};
constexpr Pacing kSweepPacing{10, Duration{0}, std::chrono::seconds{60}};
/// After a sweep that finds an event, the pause is halved this many times. Each sweep that finds none undoes one
/// halving.
constexpr int kPauseHalvingsAfterHit = 4;
/// Where ids come in order, the cursor also moves past so few rows of other routes, which each claim would read again.
constexpr std::size_t kFewForeignRows = 64;
constexpr std::size_t kMaxSettledEventHints = 10000;
constexpr std::int64_t kNoEnd = std::numeric_limits<std::int64_t>::max();

}  // namespace

void NewEventCursor::start_over() noexcept {
  cursor_id_ = sweep_position_id_ = 0;
  sweep_skipped_rows_ = sweep_rows_since_pause_ = 0;
  sweep_paused_until_ = Timestamp{};
  only_foreign_since_ = Timestamp::max();
  is_running_requested_sweep_ = has_sweep_found_event_ = false;
  settled_event_hints_.clear();
}

std::optional<Duration> NewEventCursor::sweep_due_in(Timestamp now) const noexcept {
  if (!may_rows_have_changed_ || !engaged()) return std::nullopt;
  return std::clamp(end_of_pause() - now, Duration{0}, kSweepPacing.longest);
}

Timestamp NewEventCursor::end_of_pause() const noexcept {
  if (only_foreign_since_ > swept_at_) return sweep_paused_until_;
  const Duration so_far = swept_at_ - only_foreign_since_;
  const Duration rest = are_ids_in_order_ && so_far > Duration{0} ? kSweepPacing.longest : 2 * so_far;
  return std::max(sweep_paused_until_, swept_at_ + std::min(rest, kSweepPacing.longest));
}

void NewEventCursor::on_event_settled(std::int64_t event_id) {
  if (event_id >= cursor_id_) return;  // Its successors are in the tail, which is read anyway.
  // If there is no room for the hint, the sweep's pause ends instead, and the sweep finds the event.
  if (settled_event_hints_.size() < kMaxSettledEventHints)
    settled_event_hints_.push_back(event_id);
  else
    sweep_paused_until_ = Timestamp{};
}

bool NewEventCursor::take(RowScanner& rows, Timestamp now, std::size_t most) {
  has_more_rows_ = false;
  if (cursor_id_ == 0) cursor_id_ = resume_id_;
  resume_id_ = 0;
  // A clock that was set back must not prolong the pause.
  const bool set_back = now < std::exchange(last_claim_time_, now) - std::chrono::seconds{1};
  if (set_back) sweep_paused_until_ = Timestamp{};
  if (set_back || is_sweep_requested_) only_foreign_since_ = Timestamp::max();
  if (cursor_id_ != 0) most -= claim_hinted_aggregates(rows, most);
  if (sweep_position_id_ == 0 && std::exchange(is_sweep_requested_, false)) {
    sweep_paused_until_ = Timestamp{};
    is_running_requested_sweep_ = cursor_id_ != 0;
  }
  if (cursor_id_ != 0) most -= sweep(rows, now, most);
  claim_after_cursor(rows, now, most);
  return has_more_rows_ || is_sweep_requested_;
}

void NewEventCursor::claim_after_cursor(RowScanner& rows, Timestamp now, std::size_t most) {
  did_tail_fill_claim_ = false;
  if (most == 0) return;
  if (cursor_id_ == 0) may_rows_have_changed_ = false;
  const Walk walk = rows.walk(cursor_id_, kNoEnd, most);
  did_tail_fill_claim_ = walk.taken == most;
  if (walk.walked < kQuantum) {
    const bool are_foreign = walk.foreign >= kFewForeignRows && walk.foreign == walk.walked && walk.taken == 0;
    if (are_ids_in_order_ && engaged() && are_foreign) cursor_id_ = walk.last_id;
    return;
  }
  only_foreign_since_ = Timestamp::max();
  if (std::exchange(cursor_id_, walk.last_id) == 0) swept_at_ = now;
  // While the tail passes over rows, a sweep yields to it, but not beyond its longest pause.
  const Timestamp yields_until = now + kSweepPacing.pause_after(kAssumedScanTimePerRow * static_cast<int>(walk.walked));
  sweep_paused_until_ = std::max(sweep_paused_until_, std::min(yields_until, swept_at_ + kSweepPacing.longest));
  has_more_rows_ = true;
}

// Does the next walk of the sweep, and returns how many events it has claimed. During a pause no sweep begins, but one
// that is under way goes on unless the tail has enough events to fill the claims.
std::size_t NewEventCursor::sweep(RowScanner& rows, Timestamp now, std::size_t most) {
  const bool resting = now < end_of_pause();
  const bool midway = sweep_position_id_ != 0;
  if (most == 0 || (resting && (did_tail_fill_claim_ || !midway))) {
    has_more_rows_ = has_more_rows_ || midway;
    return 0;
  }
  if (!midway) may_rows_have_changed_ = false;
  const Walk walk = rows.walk(sweep_position_id_, cursor_id_, most);
  swept_at_ = now;
  if (!midway) only_foreign_since_ = std::min(only_foreign_since_, now);
  if (walk.taken != 0 || walk.foreign < walk.walked) only_foreign_since_ = Timestamp::max();
  has_sweep_found_event_ = has_sweep_found_event_ || walk.taken != 0;
  sweep_position_id_ = walk.last_id;
  sweep_skipped_rows_ += walk.walked;
  sweep_rows_since_pause_ += walk.walked;
  if (!walk.at_end) {
    has_more_rows_ = true;
    if (did_tail_fill_claim_ && walk.taken == 0) pause_sweep(now);
    return walk.taken;
  }
  end_sweep(now);
  return walk.taken;
}

void NewEventCursor::end_sweep(Timestamp now) {
  const bool found = std::exchange(has_sweep_found_event_, false);
  sweep_pause_halvings_ = found ? kPauseHalvingsAfterHit : std::max(sweep_pause_halvings_ - 1, 0);
  // The claims of this sweep may have been rolled back, so another sweep must check those rows.
  if (std::exchange(is_running_requested_sweep_, false) && found) is_sweep_requested_ = true;
  pause_sweep(now);
  // So few rows are blocked now that claims can scan from the first row again.
  if (sweep_skipped_rows_ < kQuantum) cursor_id_ = 0;
  sweep_position_id_ = 0;
  sweep_skipped_rows_ = 0;
}

void NewEventCursor::pause_sweep(Timestamp now) {
  const auto rows = static_cast<int>(std::min<std::size_t>(std::exchange(sweep_rows_since_pause_, 0), 1U << 24));
  const int halvings = did_tail_fill_claim_ ? 0 : sweep_pause_halvings_;  // A busy tail needs the time.
  sweep_paused_until_ = now + kSweepPacing.pause_after(kAssumedScanTimePerRow * rows) / (1 << halvings);
}

// Claims the events before the cursor that this relay's own settlements have unblocked.
std::size_t NewEventCursor::claim_hinted_aggregates(RowScanner& rows, std::size_t most) {
  std::size_t taken = 0;
  while (!settled_event_hints_.empty() && taken < most) {
    const std::size_t run = rows.follow(settled_event_hints_, cursor_id_, most - taken);
    if (run < most - taken) settled_event_hints_.pop_back();  // Otherwise its aggregate may have more.
    taken += run;
  }
  return taken;
}

}  // namespace waybill::backends
