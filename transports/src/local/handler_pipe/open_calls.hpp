#pragma once
// The bookkeeping of calls to a service that runs handlers (docs/contributing/handlers.md). A call is one message with
// several events, which the service handles in order.

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "waybill/transport.hpp"

namespace waybill::transports {

/// The service's latest answer to a call: its progress or final result. The first `handled_count` events succeeded.
struct CallAnswer {
  bool is_final{false};
  std::size_t handled_count{0};
  std::optional<Outcome> failure{};  ///< Set if the event after the handled ones has failed.
};

/// An event of an abandoned call, with the state that it had when this relay last claimed it.
class AbandonedEvent {
 public:
  explicit AbandonedEvent(const Event& event);

  [[nodiscard]] bool is_same_event(const Event& event) const { return event.id == id_ && event.event_no == event_no_; }
  /// Takes note that the event is offered again.
  void note_claimed_again(const Event& event);
  /// Returns false if an operator may have asked for another run since. The abandoned run's outcome is then void.
  [[nodiscard]] bool is_outcome_still_valid() const noexcept { return is_outcome_still_valid_; }

 private:
  std::int64_t id_;
  std::string event_no_;
  Timestamp create_time_;
  std::int64_t version_;
  std::int64_t retry_count_;
  bool is_outcome_still_valid_{true};
};

/// Tracks the calls of all workers to one service, and limits how many run at once. Thread-safe.
///
/// The relay can't kill a handler that exceeds its time limit. It can only abandon the call, and the event is then
/// retried. Forgetting the call would run the handler twice at once, and would lose a late success. So an abandoned
/// call keeps its slot until the service ends it, and its outcomes are kept for the events' next attempts.
class OpenCalls {
 public:
  using Id = std::uint64_t;

  explicit OpenCalls(std::size_t concurrency) : concurrency_(concurrency) {}

  /// Takes a slot for a new call, and returns its id. Returns nullopt if all slots are taken, or after shut_down().
  [[nodiscard]] std::optional<Id> open();
  [[nodiscard]] std::optional<CallAnswer> answer_to(Id id) const;
  /// Forgets the call's progress, so that answer_to() shows whether the service still answers.
  void reset_progress(Id id);
  /// Forgets a call that has its final answer, or was never sent.
  void close(Id id);
  /// Leaves a call behind whose handler does not return. It counts as running until its final answer comes. `events`
  /// are those that follow the first `handled`.
  void abandon(Id id, std::size_t handled, std::deque<AbandonedEvent> events);
  /// Returns the outcome of an event that needs no call, because its handler still runs in an abandoned one or has
  /// ended there. Call forget_late_outcome() once the outcome is passed on.
  [[nodiscard]] std::optional<Outcome> outcome_from_abandoned_call(const Event& event);
  void forget_late_outcome(const Event& event);
  /// Returns the outcome for an event that was handled. The first one after the service was silent names no event type.
  /// The silence was recorded against the whole service, and the relay looks for an intervening success at the same
  /// level as the failure.
  [[nodiscard]] Outcome next_success_outcome();
  /// Returns why the service can take no event, or an empty text.
  [[nodiscard]] std::string outage_reason() const;

  /// Stores an answer of the service. Ignores an unknown call, and anything after a final answer.
  void record_answer(Id id, CallAnswer answer);
  /// Lets no further call begin. Returns whether a worker still waits for the final answer to a call.
  bool shut_down(std::string why);

  /// Counts the changes, so that a caller can wait for the next one without missing it.
  [[nodiscard]] std::uint64_t change_count() const;
  void await_change(std::uint64_t seen, Duration longest) const;
  /// Ends the waits in await_change(), as a change would.
  void wake();

 private:
  struct Call {
    std::optional<CallAnswer> answer{};
    bool is_abandoned{false};
    // These are for an abandoned call, of which the service may say only later which event runs.
    std::size_t handled_count{0};
    std::deque<AbandonedEvent> events{};  ///< They follow the handled ones.
    bool has_progress{false};             ///< A progress answer has come since reset_progress().

    [[nodiscard]] bool is_running() const { return !answer || !answer->is_final; }
  };
  using Calls = std::map<Id, Call>;
  /// An outcome that came after its call was abandoned.
  struct LateOutcome {
    AbandonedEvent event;
    Outcome outcome;
    bool was_looked_up{false};  ///< Only then may forget_late_outcome() remove it.
  };

  void record_late_outcomes(Calls::iterator found);
  void announce_change();

  const std::size_t concurrency_;
  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  std::uint64_t change_count_{0};
  Id last_id_{0};
  Calls calls_;
  std::deque<LateOutcome> late_outcomes_;  ///< The oldest is the first.
  bool had_unanswered_call_{false};        ///< A call was abandoned in silence; see next_success_outcome().
  std::string shutdown_reason_;
};

}  // namespace waybill::transports
