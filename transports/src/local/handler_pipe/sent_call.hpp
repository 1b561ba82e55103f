#pragma once
// Tracks one "call" from its sending to its end. A call is a batch of events that the relay sends over a pipe to its
// parent process (the "service"), whose handlers work through them in order. See docs/contributing/handlers.md.

#include <chrono>
#include <cstddef>
#include <deque>
#include <optional>

#include "local/handler_pipe/service_transport.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {

/// Turns the service's answers to one call into the outcomes of its events, and enforces its time limit.
/// Thread-compatible.
///
/// A slow call is first trimmed: the service begins no more of its events, so that they can go to other handlers. At
/// its deadline it is cancelled. If the service does not end it then, it is abandoned (see OpenCalls).
class SentCall {
 public:
  using Clock = std::chrono::steady_clock;

  /// `deliveries` must not be empty.
  SentCall(LinkedService service, OpenCalls::Id id, std::deque<BegunEvent*> deliveries);

  /// Ends the deliveries whose outcome is known, and trims or cancels the call when it is time. Returns whether the
  /// call is over.
  bool process_answers(IWindow& window, Clock::time_point now);
  /// Leaves the call behind without touching its deliveries.
  void abandon();

  /// Returns when process_answers() has something to do, even if the service says nothing.
  [[nodiscard]] Clock::time_point next_action_time() const;
  /// Returns how many of its events are known to have succeeded.
  [[nodiscard]] std::size_t handled_count() const noexcept { return handled_count_; }
  [[nodiscard]] Clock::time_point started_at() const noexcept { return started_at_; }

 private:
  enum class CancelReason { none, timed_out, relay_stopping };

  void end_handled_deliveries(const CallAnswer& answer, IWindow& window);
  void cancel(CancelReason why, Clock::time_point now);
  void finish(const std::optional<CallAnswer>& answer, IWindow& window);
  void put_back_all_but(std::size_t kept, IWindow& window);
  [[nodiscard]] std::optional<Outcome> failure_of(const std::optional<CallAnswer>& answer) const;
  [[nodiscard]] bool may_recall_unstarted_events() const noexcept {
    return !has_recalled_unstarted_ && deliveries_.size() > 1;
  }

  LinkedService service_;
  OpenCalls::Id id_;
  std::deque<BegunEvent*> deliveries_;  ///< These are under way. They follow the handled ones.
  std::size_t handled_count_{0};
  Duration time_budget_;
  Clock::time_point started_at_;
  Clock::time_point deadline_;  ///< At this time the call is cancelled or, if it was, abandoned.
  bool has_recalled_unstarted_{false};
  CancelReason cancel_reason_{CancelReason::none};
};

}  // namespace waybill::transports
