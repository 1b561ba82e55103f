// Follows one "call" from its sending to its end. A call is a batch of events that the relay sends over a pipe to its
// parent process (the "service"), whose handlers work through them in order. Each answer of the service says how many
// of the events have succeeded so far. docs/contributing/handlers.md describes the protocol.
//
// A call that does not end soon passes through these stages:
// - Trimmed, after kSlowCallThreshold, if it has several events. The service begins no more of them, and once it has
//   answered, the unstarted ones go back to the relay's window of claimed events, for other calls.
// - Cancelled, at `deadline_` or when the relay stops. `deadline_` then becomes the time limit for the
//   service's answer.
// - Abandoned, if there is no final answer by then. The relay stops waiting, and OpenCalls keeps any late outcome.

#include "local/handler_pipe/sent_call.hpp"

#include <algorithm>
#include <utility>

#include "common/handler_outcomes.hpp"
#include "core/internal/error_marks.hpp"
#include "local/handler_pipe/call_message.hpp"

namespace waybill::transports {
namespace {

/// A call that has run for so long is stuck on one slow event, so its other events should go to other handlers.
constexpr Duration kSlowCallThreshold = 5 * kCallTimeSlice;
/// The service gets so long to answer a cancel. At a stop it is less, because the relay waits only a moment longer.
constexpr Duration kCancelAnswerTimeout = std::chrono::seconds{1};
constexpr Duration kCancelAnswerTimeoutAtStop = std::chrono::milliseconds{100};

}  // namespace

SentCall::SentCall(LinkedService service, OpenCalls::Id id, std::deque<BegunEvent*> deliveries)
    : service_(service),
      id_(id),
      deliveries_(std::move(deliveries)),
      time_budget_(deliveries_.front()->budget),
      started_at_(Clock::now()),
      deadline_(started_at_ + std::min<Duration>(time_budget_, kCallTimeSlice + service.handlers.timeout)) {}

SentCall::Clock::time_point SentCall::next_action_time() const {
  return may_recall_unstarted_events() ? std::min<Clock::time_point>(deadline_, started_at_ + kSlowCallThreshold)
                                       : deadline_;
}

bool SentCall::process_answers(IWindow& window, Clock::time_point now) {
  const std::optional<CallAnswer> answer = service_.calls.answer_to(id_);
  if (answer) end_handled_deliveries(*answer, window);
  const bool is_interrupted = is_delivery_interrupted();
  if (is_interrupted && cancel_reason_ != CancelReason::none)
    deadline_ = std::min<Clock::time_point>(deadline_, now + kCancelAnswerTimeoutAtStop);
  else if (answer && cancel_reason_ == CancelReason::timed_out)  // The handler may yet succeed.
    deadline_ = std::max<Clock::time_point>(deadline_, started_at_ + time_budget_);

  if ((answer && answer->is_final) || (cancel_reason_ != CancelReason::none && now >= deadline_)) {
    finish(answer, window);
    return true;
  }
  if (cancel_reason_ == CancelReason::none && (now >= deadline_ || is_interrupted)) {
    cancel(now >= deadline_ ? CancelReason::timed_out : CancelReason::relay_stopping, now);
  } else if (may_recall_unstarted_events() && now >= started_at_ + kSlowCallThreshold) {
    has_recalled_unstarted_ = true;
    service_.pipes.write(trim_message(id_));
  }
  return false;
}

/// Ends as delivered the events that have succeeded since the previous answer. After any answer, only the event that
/// follows the handled ones may still run, so those behind it go back to the window.
void SentCall::end_handled_deliveries(const CallAnswer& answer, IWindow& window) {
  const std::size_t succeeded =
      std::min(answer.handled_count - std::min(answer.handled_count, handled_count_), deliveries_.size());
  put_back_all_but(succeeded + 1, window);
  for (std::size_t count = 0; count < succeeded; ++count, ++handled_count_, deliveries_.pop_front())
    window.end(*deliveries_.front(), service_.calls.next_success_outcome());
}

void SentCall::cancel(CancelReason why, Clock::time_point now) {
  cancel_reason_ = why;
  has_recalled_unstarted_ = true;
  deadline_ = now + (why == CancelReason::timed_out ? kCancelAnswerTimeout : kCancelAnswerTimeoutAtStop);
  service_.calls.reset_progress(id_);
  service_.pipes.write(cancel_message(id_));
}

/// Closes the call, or abandons it if it has no final answer. The first unhandled event gets the failure, if there is
/// one, and all others go back to the window.
void SentCall::finish(const std::optional<CallAnswer>& answer, IWindow& window) {
  if (answer && answer->is_final) {
    service_.calls.close(id_);
  } else {
    std::deque<AbandonedEvent> events;
    for (const BegunEvent* delivery : deliveries_) events.emplace_back(*delivery->event);
    service_.calls.abandon(id_, handled_count_, std::move(events));
  }
  std::optional<Outcome> failure = failure_of(answer);
  // The followers must wait again before the failure is told, so that the window holds them back.
  put_back_all_but(failure ? 1 : 0, window);
  if (failure && !deliveries_.empty()) window.end(*deliveries_.front(), std::move(*failure));
  deliveries_.clear();
}

void SentCall::put_back_all_but(std::size_t kept, IWindow& window) {
  for (; deliveries_.size() > kept; deliveries_.pop_back()) window.put_back(*deliveries_.back());
}

/// Returns the outcome of the first event that was not handled, or nullopt if the service has not begun it.
std::optional<Outcome> SentCall::failure_of(const std::optional<CallAnswer>& answer) const {
  if (answer && answer->is_final && (cancel_reason_ == CancelReason::none || !answer->failure)) return answer->failure;
  if (cancel_reason_ == CancelReason::relay_stopping)
    return Outcome::not_attempted("the relay stopped before the handler ended");
  if (answer) {
    const Duration budget = std::chrono::duration_cast<std::chrono::milliseconds>(time_budget_);
    return failed_outcome(std::string{error_marks::kTheHandler} + "took longer than " +
                          format_duration(std::min(service_.handlers.timeout, budget)));
  }
  Outcome outcome = Outcome::unavailable(error_marks::kHandlerServiceUnresponsive);
  outcome.in_doubt = deliveries_.size() == 1;
  return outcome;
}

void SentCall::abandon() {
  if (cancel_reason_ == CancelReason::none) service_.pipes.write(cancel_message(id_));
  service_.calls.abandon(id_, handled_count_, {});
}

}  // namespace waybill::transports
