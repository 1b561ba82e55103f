#pragma once
// The port to a destination.

#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/endpoint.hpp"
#include "waybill/error.hpp"
#include "waybill/event.hpp"

namespace waybill {

/// What became of one event.
struct Outcome {
  enum class Kind {
    delivered,
    retry,          ///< failed; counts an attempt
    rejected,       ///< permanent; dead at once
    unavailable,    ///< the destination is down; counts no attempt
    not_attempted,  ///< held back (order, time, an earlier failure); counts no attempt
  };
  Kind kind{Kind::not_attempted};
  std::string reason;                   ///< why not delivered, or what the destination answered; no payload, no secret
  std::optional<Duration> retry_after;  ///< the destination's wish; not_attempted: when the event is due again
  /// A failure speaks only of the endpoint that these fields of the event choose: `unavailable` pauses it alone.
  /// None: of the whole destination. A transport names the same fields each time.
  EndpointFields endpoint{};
  /// With `endpoint`: it gave no answer of its own, so all of them may be down. Pauses it also with `retry`.
  bool maybe_all{false};
  bool claim_again{false};  ///< not_attempted: must not be offered again under this claim
  /// With `unavailable`: the event may be one that the destination can't take, so this one answer pauses nothing. It
  /// counts as `retry` if other events arrive meanwhile.
  bool in_doubt{false};
  /// With `unavailable`: the refusal may be of this event alone, but must never cost it an attempt. If others arrive
  /// while it is refused, it waits alone, for longer each time.
  bool never_counts{false};
  /// With `retry`, and without `endpoint`: each event type has a handler of its own, which is judged alone.
  bool of_handler{false};
  /// With `unavailable` and `in_doubt`: the destination says that it gets too much, so the relay lowers its rate.
  bool overloaded{false};
  /// With `retry` or `rejected`: this version of the program does not understand the event, though another may.
  bool is_unreadable{false};

  [[nodiscard]] static Outcome delivered() { return {Kind::delivered, {}, {}}; }
  [[nodiscard]] static Outcome retry(std::string why, std::optional<Duration> after = {}) {
    return {Kind::retry, std::move(why), after};
  }
  [[nodiscard]] static Outcome rejected(std::string why) { return {Kind::rejected, std::move(why), {}}; }
  [[nodiscard]] static Outcome unavailable(std::string why, std::optional<Duration> after = {}) {
    return {Kind::unavailable, std::move(why), after};
  }
  [[nodiscard]] static Outcome not_attempted(std::string why) { return {Kind::not_attempted, std::move(why), {}}; }
};

class ISender;  // sender.hpp

/// Thread-compatible: one instance per relay worker.
class ITransport {
 public:
  virtual ~ITransport() = default;

  /// Delivers within `budget` (a length of time) and returns one outcome per event, in order.
  /// Events of one aggregate are delivered in the order given; after the first that is not delivered, the rest of that
  /// aggregate come back not_attempted. Throws TransportError when the destination as a whole is down.
  /// What was not attempted may be offered again at once, without the event that failed.
  [[nodiscard]] virtual std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) = 0;

  /// Empty while this instance may still deliver; else why it never will again (its pipe was closed, say).
  [[nodiscard]] virtual std::string finished() const { return {}; }

  /// Returns what delivers events one by one through a window, and lives as long as the transport. A RelayRunner or
  /// SubscriptionRunner then uses that in place of deliver(). nullptr: the window holds one batch at a time.
  [[nodiscard]] virtual ISender* window_sender() { return nullptr; }
};

/// Within ITransport::deliver() or ISender::advance(), on the thread that a relay has called it on: whether the relay
/// stops, or the destination has been paused, changed or removed. A transport should then begin no further event, and
/// answer not_attempted for those.
[[nodiscard]] bool is_delivery_paused();
/// In the same place: whether the relay's stop has reached its deadline. A transport should then end what it has begun
/// and return, with not_attempted for the events whose fate it does not know.
[[nodiscard]] bool is_delivery_interrupted();
/// A transport that waits should ask is_delivery_interrupted() so often.
inline constexpr std::chrono::milliseconds kInterruptLook{100};

/// Remembers which aggregates of a batch have stopped; for implementing ITransport's ordering rule. The events must
/// outlive it.
class StoppedAggregates {
 public:
  void stop(const Event& event) { stopped_.emplace(event.aggregate_type, event.aggregate_id); }
  [[nodiscard]] bool contains(const Event& event) const {
    return !stopped_.empty() && stopped_.count({event.aggregate_type, event.aggregate_id}) != 0;
  }

 private:
  std::set<std::pair<std::string_view, std::string_view>> stopped_;
};

}  // namespace waybill
