#pragma once
// The one table of state transitions. The in-memory store applies it, the guards in SQL are rendered from
// it, the property tests check it.

#include <array>
#include <bit>
#include <cstdint>
#include <initializer_list>
#include <string>

#include "waybill/event.hpp"

namespace waybill {

enum class Command : std::uint8_t { claim, succeed, fail, reject, release, expire, requeue, cancel, complete };

inline constexpr std::array<Command, 9> kAllCommands{Command::claim,   Command::succeed, Command::fail,
                                                     Command::reject,  Command::release, Command::expire,
                                                     Command::requeue, Command::cancel,  Command::complete};

[[nodiscard]] std::string_view to_string(Command command) noexcept;
/// A failure counts an attempt: fail, reject, expire.
[[nodiscard]] constexpr bool is_failure(Command command) noexcept {
  return command == Command::fail || command == Command::reject || command == Command::expire;
}

/// A set of statuses as bits.
class StatusSet {
 public:
  constexpr StatusSet() = default;
  constexpr StatusSet(std::initializer_list<Status> statuses) {
    for (const Status status : statuses) bits_ |= bit(status);
  }
  [[nodiscard]] constexpr bool contains(Status status) const noexcept { return (bits_ & bit(status)) != 0; }
  [[nodiscard]] constexpr bool empty() const noexcept { return bits_ == 0; }
  [[nodiscard]] constexpr int size() const noexcept { return std::popcount(bits_); }
  constexpr void insert(Status status) noexcept { bits_ |= bit(status); }
  constexpr bool operator==(const StatusSet&) const = default;

 private:
  static constexpr std::uint32_t bit(Status status) noexcept { return 1U << static_cast<unsigned>(status); }
  std::uint32_t bits_{0};
};

struct Transition {
  Command command;
  StatusSet from;
  Status to;
  bool fenced;  ///< applies only to the holder of the claim's version
};

inline constexpr std::array<Transition, 9> kTransitions{{
    {Command::claim, {Status::pending, Status::failed}, Status::in_progress, false},
    {Command::succeed, {Status::in_progress}, Status::succeeded, true},
    {Command::fail, {Status::in_progress}, Status::failed, true},
    {Command::reject, {Status::in_progress}, Status::failed, true},
    {Command::release, {Status::in_progress}, Status::pending, true},
    {Command::expire, {Status::in_progress}, Status::failed, true},
    {Command::requeue, {Status::failed}, Status::pending, false},
    {Command::cancel, {Status::pending, Status::failed}, Status::cancelled, false},
    // A claim and its success in one step, for an event that was delivered without a claim: see write_once.hpp.
    {Command::complete, {Status::pending}, Status::succeeded, false},
}};

[[nodiscard]] constexpr const Transition& transition(Command command) noexcept {
  return kTransitions[static_cast<std::size_t>(command)];
}

/// No command leaves a final state. Only an operator can, by reschedule().
[[nodiscard]] constexpr bool is_final(Status status) noexcept {
  for (const Transition& row : kTransitions)
    if (row.from.contains(status)) return false;
  return true;
}

/// Failed, and never retried by itself: the budget is used up or no next time is set.
[[nodiscard]] constexpr bool is_dead(const DeliveryState& state) noexcept {
  return state.publish_status == Status::failed &&
         (state.retry_count >= state.max_retry_count || !state.next_retry_time.has_value());
}

[[nodiscard]] constexpr bool is_due(const DeliveryState& state, Timestamp now) noexcept {
  return !state.next_retry_time.has_value() || *state.next_retry_time <= now;
}

[[nodiscard]] constexpr bool is_claimable(const DeliveryState& state, Timestamp now) noexcept {
  return transition(Command::claim).from.contains(state.publish_status) && is_due(state, now) && !is_dead(state);
}

/// A due time that is no further from the event's creation is its writer's "now", by a fast clock or rounded up.
inline constexpr Duration kShortestSchedule = std::chrono::seconds{5};

/// Returns whether the event's writer has scheduled it for later, and nobody has tried it yet.
[[nodiscard]] constexpr bool is_scheduled(const Event& event) noexcept {
  return event.publish_status == Status::pending && event.retry_count == 0 && !event.last_publish_time &&
         event.next_retry_time && *event.next_retry_time > event.create_time + kShortestSchedule;
}

/// Returns whether an unfinished event has its place in the order of its aggregate. A scheduled one gets that only when
/// it is due, so that tomorrow's timeout does not hold back what happens today. Its place is then behind the events
/// that were created before its due time.
[[nodiscard]] constexpr bool holds_aggregate(const Event& event, Timestamp now) noexcept {
  return !is_scheduled(event) || is_due(event, now);
}

/// Says what a failure costs its event, where that is not just one of the attempts that it has.
struct AttemptCharge {
  std::int32_t attempts{1};  ///< So many are added to `retry_count`. It is 0 if the destination may be at fault.
  std::int32_t limit{0};     ///< `max_retry_count` becomes this, unless it is 0.
  auto operator<=>(const AttemptCharge&) const = default;
};

/// What a command needs to know; fields a command has no use for are ignored.
struct CommandInput {
  Command command{Command::claim};
  Timestamp now{};
  std::string owner;        ///< claim: the new holder; fenced commands: must equal `locked_by`
  std::int32_t version{0};  ///< fenced commands: must equal the state's version
  Duration lease{0};        ///< claim
  std::optional<Timestamp>
      next_retry_time;                    ///< fail, expire: when again (nullopt: dead); release: due (nullopt: at once)
  std::string reason;                     ///< fail, reject, expire, cancel; kept to 1000 characters
  Timestamp sent{};                       ///< complete: when the delivery began; `now` is when it ended
  std::optional<AttemptCharge> charge{};  ///< fail
};

/// Applies one command. False, and nothing changed, when the state, the guard or the fencing token forbids it.
[[nodiscard]] bool apply(DeliveryState& state, const CommandInput& input);

/// Overrides the table for an operator: the event is pending and due `now` with all its attempts, also if it was
/// finished. Returns false, and changes nothing, for an event in progress.
[[nodiscard]] bool reschedule(DeliveryState& state, Timestamp now);

/// The reason as a store keeps it: valid UTF-8, at most 1000 characters (the width of `fail_reason`).
[[nodiscard]] std::string clip_reason(std::string_view reason);

}  // namespace waybill
