// Tracks the calls to a service that runs handlers. A call is one message with several events, which the service
// handles in order. It answers with the number of events that have succeeded: finally in `done`, and before that in
// `progress` when the relay has trimmed or cancelled the call.
//
// The relay can't kill a handler that exceeds its time limit. It can only abandon the call, and offer the events again
// later. An abandoned call stays here until its final answer, and what it reports is kept as "late outcomes". When one
// of its events is offered again, it gets that outcome, so that its handler does not run a second time.

#include "local/handler_pipe/open_calls.hpp"

#include <algorithm>
#include <utility>

#include "common/handler_outcomes.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/uncounted.hpp"

namespace waybill::transports {
namespace {

/// Bounds the late outcomes, since one is never collected if another relay gets its event. It fits two full calls.
constexpr std::size_t kMaxLateOutcomes = 512;

}  // namespace

AbandonedEvent::AbandonedEvent(const Event& event)
    : id_(event.id),
      event_no_(event.event_no),
      create_time_(event.create_time),
      version_(event.version),
      retry_count_(event.retry_count) {}

// Voids the abandoned run's outcome on any sign that an operator has asked for a new run, which must reach a handler:
// - The version has moved by more than this one claim, which adds one. Another relay may have delivered the event, and
//   `send --again` may have followed.
// - The count of attempts was reset, as `send --again` and `retry` do. It has dropped, or it is 0 although the event
//   still has the reason of a failure that was counted.
// - The creation time differs, so this is a new row with the same id and number.
void AbandonedEvent::note_claimed_again(const Event& event) {
  const bool is_next_claim = event.version == version_ || event.version == version_ + 1;
  const bool was_counted = event.fail_reason && *event.fail_reason != error_marks::kHandlerServiceUnresponsive &&
                           !event.fail_reason->ends_with(detail::kUncounted);
  const bool was_reset = event.retry_count < retry_count_ || (event.retry_count == 0 && was_counted);
  if (!is_next_claim || was_reset || event.create_time != create_time_) is_outcome_still_valid_ = false;
  version_ = event.version;
  retry_count_ = event.retry_count;
}

std::optional<OpenCalls::Id> OpenCalls::open() {
  const std::lock_guard lock(mutex_);
  const auto running =
      std::count_if(calls_.begin(), calls_.end(), [](const auto& one) { return one.second.is_running(); });
  if (!shutdown_reason_.empty() || static_cast<std::size_t>(running) >= concurrency_) return std::nullopt;
  calls_[++last_id_] = {};
  return last_id_;
}

std::optional<CallAnswer> OpenCalls::answer_to(Id id) const {
  const std::lock_guard lock(mutex_);
  return calls_.at(id).answer;
}

void OpenCalls::reset_progress(Id id) {
  const std::lock_guard lock(mutex_);
  Call& call = calls_.at(id);
  if (call.is_running()) call.answer.reset();
  call.has_progress = false;
}

void OpenCalls::close(Id id) {
  const std::lock_guard lock(mutex_);
  const auto closed = calls_.extract(id);
  if (closed && closed.mapped().is_running()) announce_change();
}

void OpenCalls::abandon(Id id, std::size_t handled, std::deque<AbandonedEvent> events) {
  const std::lock_guard lock(mutex_);
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;
  found->second.is_abandoned = true;
  if (!found->second.answer) had_unanswered_call_ = true;
  found->second.handled_count = handled;
  found->second.events = std::move(events);
  record_late_outcomes(found);
  announce_change();
}

// Moves the events that an abandoned call's answer has decided into `late_outcomes_`. Forgets the call if it is final.
void OpenCalls::record_late_outcomes(Calls::iterator found) {
  Call& call = found->second;
  if (!call.answer) return;
  const CallAnswer& answer = *call.answer;
  for (; call.handled_count < answer.handled_count && !call.events.empty();
       ++call.handled_count, call.events.pop_front())
    late_outcomes_.push_back({std::move(call.events.front()), Outcome::delivered()});
  // A failure is kept only if the service never answered the cancel. Then no attempt was counted for the timeout, and
  // the failure is the handler's own. Otherwise it would be counted twice, or be just the result of the interruption.
  if (answer.is_final && answer.failure && !call.has_progress && !call.events.empty())
    late_outcomes_.push_back({std::move(call.events.front()), *answer.failure});
  while (late_outcomes_.size() > kMaxLateOutcomes) late_outcomes_.pop_front();
  if (answer.is_final) calls_.erase(found);
}

std::optional<Outcome> OpenCalls::outcome_from_abandoned_call(const Event& event) {
  const std::lock_guard lock(mutex_);
  std::optional<Outcome> known;
  for (LateOutcome& late : late_outcomes_) {
    if (!late.event.is_same_event(event)) continue;
    late.event.note_claimed_again(event);
    late.was_looked_up = true;
    if (late.event.is_outcome_still_valid()) known = late.outcome;
  }
  for (auto& [id, call] : calls_) {
    for (AbandonedEvent& left : call.events)
      if (left.is_same_event(event)) left.note_claimed_again(event);
    // The service has said how far it is, so the first of the remaining events is the one whose handler still runs.
    if (call.answer && !call.events.empty() && call.events.front().is_same_event(event))
      known = failed_outcome(std::string{error_marks::kTheHandler} +
                             "is past its time limit, and still runs from an earlier attempt");
  }
  return known;
}

void OpenCalls::forget_late_outcome(const Event& event) {
  const std::lock_guard lock(mutex_);
  std::erase_if(late_outcomes_,
                [&](const LateOutcome& late) { return late.was_looked_up && late.event.is_same_event(event); });
}

// A success is normally credited to the event's type. The first one after the service was silent is credited to the
// whole service instead, because that is what the silence was recorded against.
Outcome OpenCalls::next_success_outcome() {
  const std::lock_guard lock(mutex_);
  return std::exchange(had_unanswered_call_, false) ? Outcome::delivered() : handled_outcome();
}

// The service takes no events if it is shut down, if it has not answered an abandoned call at all, or if abandoned
// calls take up all its slots.
std::string OpenCalls::outage_reason() const {
  const std::lock_guard lock(mutex_);
  if (!shutdown_reason_.empty()) return shutdown_reason_;
  std::size_t hanging = 0;
  for (const auto& [id, call] : calls_) {
    if (!call.is_abandoned) continue;
    if (!call.answer) return error_marks::kHandlerServiceUnresponsive;
    ++hanging;
  }
  if (hanging < concurrency_) return {};
  return std::string{error_marks::kAllHandlersHang} + ", and ignores the interruption; restart the service";
}

void OpenCalls::record_answer(Id id, CallAnswer answer) {
  const std::lock_guard lock(mutex_);
  const auto found = calls_.find(id);
  if (found == calls_.end() || !found->second.is_running()) return;
  if (!answer.is_final) found->second.has_progress = true;
  found->second.answer = std::move(answer);
  if (found->second.is_abandoned) record_late_outcomes(found);
  announce_change();
}

bool OpenCalls::shut_down(std::string why) {
  const std::lock_guard lock(mutex_);
  shutdown_reason_ = std::move(why);
  return std::any_of(calls_.begin(), calls_.end(),
                     [](const auto& one) { return one.second.is_running() && !one.second.is_abandoned; });
}

std::uint64_t OpenCalls::change_count() const {
  const std::lock_guard lock(mutex_);
  return change_count_;
}

void OpenCalls::await_change(std::uint64_t seen, Duration longest) const {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, longest, [&] { return change_count_ != seen; });
}

void OpenCalls::wake() {
  const std::lock_guard lock(mutex_);
  announce_change();
}

void OpenCalls::announce_change() {
  ++change_count_;
  changed_.notify_all();
}

}  // namespace waybill::transports
