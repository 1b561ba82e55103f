// Implements NewEventCursor, which lets a claim skip a long run of blocked new events instead of reading it each time.
// The header explains its terms: walk, tail, sweep and hint.
#include "common/claim/new_event_cursor.hpp"

#include <algorithm>
#include <limits>
#include <utility>

#include "waybill/detail/pacer.hpp"

namespace waybill::backends {
namespace {

/// A sweep is paced by the rows that it walks and by the store's time, so that a simulation can repeat it.
constexpr Duration kTimePerRow{3};
constexpr Pacing kCursorPacing{10, Duration{0}, std::chrono::seconds{60}};
constexpr int kHalvingsAfterFind = 4;  // Each sweep that finds nothing undoes one.
constexpr std::size_t kMostHints = 10000;
constexpr std::int64_t kNoEnd = std::numeric_limits<std::int64_t>::max();

}  // namespace

void NewEventCursor::start_over() noexcept {
  tail_ = sweep_ = 0;
  sweep_walked_ = sweep_unrested_ = 0;
  sweep_rest_until_ = Timestamp{};
  sweep_was_asked_ = sweep_found_ = false;
  hints_.clear();
}

std::optional<Duration> NewEventCursor::sweep_due_in(Timestamp now) const noexcept {
  if (!changed_ || !engaged()) return std::nullopt;
  return std::clamp(sweep_rest_until_ - now, Duration{0}, kCursorPacing.longest);
}

void NewEventCursor::hint(std::int64_t event_id) {
  if (event_id >= tail_) return;  // Its successors are in the tail, which is read anyway.
  if (hints_.size() < kMostHints)
    hints_.push_back(event_id);
  else
    sweep_rest_until_ = Timestamp{};
}

bool NewEventCursor::take(Rows& rows, Timestamp now, std::size_t most) {
  more_ = false;
  if (tail_ == 0) tail_ = resumed_;
  resumed_ = 0;
  const bool set_back = now < std::exchange(last_time_, now) - std::chrono::seconds{1};
  if (set_back) sweep_rest_until_ = Timestamp{};
  if (tail_ != 0) most -= take_hinted(rows, most);
  if (sweep_ == 0 && std::exchange(sweep_again_, false)) {
    sweep_rest_until_ = Timestamp{};
    sweep_was_asked_ = tail_ != 0;
  }
  if (tail_ != 0) most -= sweep(rows, now, most);
  take_tail(rows, now, most);
  return more_ || sweep_again_;
}

void NewEventCursor::take_tail(Rows& rows, Timestamp now, std::size_t most) {
  tail_fills_claims_ = false;
  if (most == 0) return;
  if (tail_ == 0) changed_ = false;
  const Walk walk = rows.walk(tail_, kNoEnd, most);
  tail_fills_claims_ = walk.taken == most;
  if (walk.walked < kQuantum) return;
  if (std::exchange(tail_, walk.last_id) == 0) swept_at_ = now;
  // While the tail passes over rows, a sweep yields to it, but not beyond its longest pause.
  const Timestamp yields_until = now + kCursorPacing.pause_after(kTimePerRow * static_cast<int>(walk.walked));
  sweep_rest_until_ = std::max(sweep_rest_until_, std::min(yields_until, swept_at_ + kCursorPacing.longest));
  more_ = true;
}

std::size_t NewEventCursor::sweep(Rows& rows, Timestamp now, std::size_t most) {
  const bool resting = now < sweep_rest_until_;
  const bool midway = sweep_ != 0;
  if (most == 0 || (resting && (tail_fills_claims_ || !midway))) {
    more_ = more_ || midway;
    return 0;
  }
  if (!midway) changed_ = false;
  const Walk walk = rows.walk(sweep_, tail_, most);
  swept_at_ = now;
  sweep_found_ = sweep_found_ || walk.taken != 0;
  sweep_ = walk.last_id;
  sweep_walked_ += walk.walked;
  sweep_unrested_ += walk.walked;
  if (!walk.at_end) {
    more_ = true;
    if (tail_fills_claims_ && walk.taken == 0) rest(now);
    return walk.taken;
  }
  end_sweep(now);
  return walk.taken;
}

void NewEventCursor::end_sweep(Timestamp now) {
  const bool found = std::exchange(sweep_found_, false);
  rest_halvings_ = found ? kHalvingsAfterFind : std::max(rest_halvings_ - 1, 0);
  // The claims of this sweep may have been rolled back, so another sweep must check those rows.
  if (std::exchange(sweep_was_asked_, false) && found) sweep_again_ = true;
  rest(now);
  if (sweep_walked_ < kQuantum) tail_ = 0;
  sweep_ = 0;
  sweep_walked_ = 0;
}

void NewEventCursor::rest(Timestamp now) {
  const auto rows = static_cast<int>(std::min<std::size_t>(std::exchange(sweep_unrested_, 0), 1U << 24));
  const int halvings = tail_fills_claims_ ? 0 : rest_halvings_;  // sweeps must not take the time of a busy tail
  sweep_rest_until_ = now + kCursorPacing.pause_after(kTimePerRow * rows) / (1 << halvings);
}

// Claims the events before the cursor that this relay's own settlements have unblocked.
std::size_t NewEventCursor::take_hinted(Rows& rows, std::size_t most) {
  std::size_t taken = 0;
  while (!hints_.empty() && taken < most) {
    const std::size_t run = rows.follow(hints_, tail_, most - taken);
    if (run < most - taken) hints_.pop_back();  // else there may be more of it
    taken += run;
  }
  return taken;
}

}  // namespace waybill::backends
