// The part of Gate that makes a destination with the setting `every` rest between its rounds, so that events gather in
// the store and share their requests. During a rest nothing is claimed, so no event is leased and a stop loses nothing.
//
// A rest begins with the claim of a round's last events, and not with a later claim that finds nothing: while new
// events come faster than requests end, there would be no such claim.

#include <algorithm>

#include "engine/flow/failure.hpp"
#include "engine/flow/gate_state.hpp"

namespace waybill {

// A claim that is not full proves little if something has kept due events from it. That may be an earlier event of
// their aggregate under another pass, a limit on retries or on an endpoint, or the pause after a failure.
void Gate::rest_after(Pass& pass, std::span<const Event> events, Timestamp now) {
  if (rest_length_ == Duration{0}) return;
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = to_flow_time(now);
  if (!events.empty()) {
    has_sent_since_rest_ = true;
    rest_end_ = {};  // Another worker may have begun a rest while this claim was made.
  }
  const bool may_be_limited =
      !events.empty() && (pass.endpoints_ != nullptr || std::any_of(events.begin(), events.end(), is_retry));
  const bool is_alone = pass.was_alone_ && open_pass_count_ == (events.empty() ? 0 : 1);
  if (!pass.is_nothing_left_ || !is_alone || may_be_limited || !has_sent_since_rest_ ||
      shared_->whole().has_last_attempt_failed())
    return;
  rest_end_ = next_retry_due_ > time ? std::min(next_retry_due_, time + rest_length_) : time + rest_length_;
  has_sent_since_rest_ = false;
  pass.has_begun_rest_ = true;
}

bool Gate::is_resting(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  return to_flow_time(now) < rest_end_;
}

void Gate::end_rest_by(Timestamp due) {
  if (rest_length_ == Duration{0}) return;
  const std::lock_guard lock(shared_->mutex);
  const Timestamp time = due + clock_offset_;
  rest_end_ = std::min(rest_end_, time);
  if (next_retry_due_ <= shared_->last_sequenced_time.time || time < next_retry_due_) next_retry_due_ = time;
}

}  // namespace waybill
