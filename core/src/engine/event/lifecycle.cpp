#include "waybill/lifecycle.hpp"

#include <algorithm>
#include <limits>

#include "base/utf8.hpp"
#include "core/internal/store_requests.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxReason = 1000;  ///< characters: VARCHAR(1000) of `fail_reason`

constexpr std::array<std::string_view, 9> kCommandNames{"claim",  "succeed", "fail",   "reject",  "release",
                                                        "expire", "requeue", "cancel", "complete"};

/// A CommandInput that borrows its texts, so that no command on the way of an event has to copy them first.
struct BorrowedInput {
  Command command{};
  Timestamp now{};
  std::string_view owner{};
  std::int32_t version{0};
  Duration lease{0};
  std::optional<Timestamp> next_retry_time{};
  std::string_view reason{};
  Timestamp sent{};
  std::optional<AttemptCharge> charge{};
};

void unlock(DeliveryState& state) {
  state.locked_by.reset();
  state.lock_until.reset();
}

bool guard_holds(const DeliveryState& state, const BorrowedInput& input) {
  const Transition& row = transition(input.command);
  if (!row.from.contains(state.publish_status)) return false;
  const std::string_view owner = state.locked_by ? *state.locked_by : std::string_view{};
  if (row.fenced && (state.version != input.version || owner != input.owner)) return false;
  if (input.command == Command::claim || input.command == Command::complete)
    return is_claimable(state, input.now) && state.version < std::numeric_limits<std::int32_t>::max();
  if (input.command == Command::expire) return state.lock_until.value_or(input.now) <= input.now;
  return true;
}

void count_attempt(DeliveryState& state, std::optional<Timestamp> next, std::string_view reason,
                   AttemptCharge charge = {}) {
  state.retry_count =
      std::min(state.retry_count, std::numeric_limits<std::int32_t>::max() - charge.attempts) + charge.attempts;
  if (charge.limit > 0) state.max_retry_count = charge.limit;
  // A dead event has no next time, so that one index serves all that will be retried.
  state.next_retry_time = state.retry_count >= state.max_retry_count ? std::nullopt : next;
  state.fail_reason = clip_reason(reason);
  unlock(state);
}

bool run_command(DeliveryState& state, const BorrowedInput& input) {
  if (!guard_holds(state, input)) return false;
  state.publish_status = transition(input.command).to;
  switch (input.command) {
    case Command::claim:
      ++state.version;
      state.locked_by = input.owner;
      state.lock_until = input.now + input.lease;
      state.last_publish_time = input.now;
      break;
    case Command::complete:
      ++state.version;
      state.last_publish_time = input.sent;
      [[fallthrough]];
    case Command::succeed:
      state.published_time = input.now;
      state.fail_reason.reset();
      unlock(state);
      break;
    case Command::fail:
      count_attempt(state, input.next_retry_time, input.reason, input.charge.value_or(AttemptCharge{}));
      break;
    case Command::expire:
      count_attempt(state, input.next_retry_time, input.reason);
      break;
    case Command::reject:
      count_attempt(state, std::nullopt, input.reason);
      break;
    case Command::release:
      state.next_retry_time = input.next_retry_time;
      unlock(state);
      break;
    case Command::requeue:
      state.retry_count = 0;
      state.next_retry_time = input.now;
      break;
    case Command::cancel:
      state.fail_reason = clip_reason(input.reason);
      break;
  }
  return true;
}

/// Passes `is_changed` on, and gives an event that was changed the time of that.
bool stamp(Event& event, bool is_changed, Timestamp now) {
  if (is_changed) event.update_time = now;
  return is_changed;
}

}  // namespace

std::string_view to_string(Command command) noexcept {
  const auto number = static_cast<std::size_t>(command);
  return number < kCommandNames.size() ? kCommandNames[number] : "unknown";
}

bool apply(DeliveryState& state, const CommandInput& input) {
  return run_command(state, {input.command, input.now, input.owner, input.version, input.lease, input.next_retry_time,
                             input.reason, input.sent, input.charge});
}

bool reschedule(DeliveryState& state, Timestamp now) {
  if (state.publish_status == Status::in_progress) return false;
  // Whatever it was, the event goes on as a failed one that is retried by hand. Its published_time stays, since that
  // gives the next message an id which a broker has not seen.
  state.publish_status = Status::failed;
  CommandInput retry;
  retry.command = Command::requeue;
  retry.now = now;
  return apply(state, retry);
}

bool claim_event(Event& event, const ClaimRequest& request, Timestamp now) {
  return stamp(event, run_command(event, {Command::claim, now, request.owner, 0, request.lease}), now);
}

bool apply(Event& event, const Settlement& settlement, Timestamp now) {
  const BorrowedInput input{.command = settlement.command,
                            .now = now,
                            .owner = settlement.token.owner,
                            .version = settlement.token.version,
                            .next_retry_time = settlement.next_retry_time,
                            .reason = settlement.reason,
                            .charge = settlement.charge};
  if (!transition(settlement.command).fenced || !run_command(event, input)) return false;
  if (settlement.cancel_if_dead && is_dead(event))
    run_command(event, {.command = Command::cancel, .now = now, .reason = settlement.reason});
  return stamp(event, true, now);
}

bool extend_lease(Event& event, const Token& token, Duration lease, Timestamp now) {
  const bool is_held = event.publish_status == Status::in_progress && token_of(event) == token;
  if (is_held) event.lock_until = now + lease;
  return stamp(event, is_held, now);
}

StatusSet statuses_before(EventChange::Kind kind) noexcept {
  switch (kind) {
    case EventChange::Kind::requeue:
      return transition(Command::requeue).from;
    case EventChange::Kind::cancel:
      return transition(Command::cancel).from;
    case EventChange::Kind::reschedule:
      return {Status::pending, Status::failed, Status::succeeded, Status::cancelled};
    case EventChange::Kind::set_due_time:
      return {Status::pending};
    case EventChange::Kind::correct_times:
      break;
  }
  return {Status::pending, Status::in_progress, Status::failed, Status::succeeded, Status::cancelled};
}

bool apply(Event& event, const EventChange& change, Timestamp now) {
  if (!statuses_before(change.kind).contains(event.publish_status)) return false;
  switch (change.kind) {
    case EventChange::Kind::requeue:
    case EventChange::Kind::reschedule:
      // With a new due time, an event that no relay has claimed would look scheduled, and go behind its followers.
      if (!event.last_publish_time && !is_scheduled(event)) event.last_publish_time = now;
      return stamp(event, reschedule(event, now), now);
    case EventChange::Kind::cancel:
      return stamp(event, run_command(event, {.command = Command::cancel, .now = now, .reason = change.reason}), now);
    case EventChange::Kind::set_due_time:
      event.next_retry_time = change.due;
      return stamp(event, true, now);
    case EventChange::Kind::correct_times:
      break;
  }
  return change.correct(event);
}

std::string clip_reason(std::string_view reason) {
  return utf8::clip(reason, kMaxReason, [](char c) { return c == '\0'; });
}

}  // namespace waybill
