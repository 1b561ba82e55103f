#pragma once
// Applies a route's flow control (flow_control.hpp) to each single delivery out of a Window, the buffer of events that
// a worker has already claimed.

#include <atomic>
#include <map>

#include "flow/flow_control.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Connects a Window to the flow control of its route. The window's lock guards it.
///
/// Limits on claims alone would act too late, since the events already claimed would still be sent to a receiver that
/// has just answered 429. So the window asks here before each delivery, and reports each outcome as soon as it is
/// known. Deliveries under way are counted for this window alone, as slots are.
class Throttle {
 public:
  enum class Decision : std::uint8_t {
    begun,                 ///< The event may be sent now, and end() must follow.
    wait,                  ///< The event's endpoint is at its rate or concurrency, but other endpoints may take events.
    destination_at_limit,  ///< The whole destination is at its rate or concurrency, so no event may begin.
    give_back,             ///< There is a pause or a Retry-After, so the event must go back to the store.
  };
  /// What try_begin() has found out about one delivery. The caller keeps it for end().
  struct Ticket {
    DeliveryStart delivery_start{};
    std::size_t in_flight_at_endpoint{1};  ///< The deliveries under way to its endpoint, including this one.
    std::size_t* endpoint_in_flight_counter{nullptr};  ///< The count that end() must lower, if the route has endpoints.
    std::optional<Duration> retry_after{};  ///< With `give_back`, the delay after which the event is due again.
  };

  /// The route must outlive it.
  explicit Throttle(const Route& route) : route_(route) {}

  /// Sets the flow control's time at which the window's stopwatch showed 0. Thread-safe.
  void set_time_at_stopwatch_zero(Timestamp zero) noexcept { time_at_stopwatch_zero_ = zero; }
  /// Call it before a sender's first delivery, on its thread.
  void set_timeout(Duration timeout) noexcept { timeout_ = timeout; }
  /// Decides whether the event may be sent now. `batch` is the number of events that begin together, or 0 if they begin
  /// one by one. `now` is the time on the window's stopwatch.
  [[nodiscard]] Decision try_begin(const Event& event, std::size_t slots, std::size_t batch, Duration now,
                                   Ticket& ticket);
  /// Reports the outcome to the flow control.
  void end(const Event& event, const Outcome& outcome, const Ticket& ticket, Duration now);
  /// If the rate or the slow start has made an event wait since the last call, returns the earliest time at which such
  /// an event may begin.
  [[nodiscard]] std::optional<Duration> take_next_paced_start() noexcept {
    return std::exchange(next_paced_start_, std::nullopt);
  }

 private:
  const Route& route_;
  std::atomic<Timestamp> time_at_stopwatch_zero_{};
  Duration timeout_{0};
  std::size_t in_flight_count_{0};
  std::map<Endpoint, std::size_t> in_flight_by_endpoint_;  ///< The number of deliveries under way to each endpoint.
  std::optional<Duration> next_paced_start_;
};

}  // namespace waybill
