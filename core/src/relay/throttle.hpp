#pragma once
// Applies a gate's flow control to the deliveries of one window.

#include <atomic>
#include <map>

#include "relay/flow_control.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Asks the gate before each delivery, and tells it each outcome at once, so that the next delivery already goes by it.
/// The concurrency is counted for this window alone, as slots are. The window's lock guards it.
class Throttle {
 public:
  enum class Answer : std::uint8_t {
    begun,
    wait,      ///< Its endpoint is at a limit.
    all_wait,  ///< The whole destination is.
    give_back,
  };
  struct Ticket {
    Try tried{};
    std::size_t load_at_endpoint{1};
    std::size_t* count_of_endpoint{nullptr};
    std::optional<Duration> retry_after{};  ///< An event that is given back is due after so long.
  };

  /// The route must outlive it.
  explicit Throttle(const Route& route) : route_(route) {}

  /// Sets the flow control's time at which the window's stopwatch showed 0. Thread-safe.
  void set_zero(Timestamp zero) noexcept { zero_ = zero; }
  /// Call it before a sender's first delivery, on its thread.
  void set_timeout(Duration timeout) noexcept { timeout_ = timeout; }
  /// `batch` is the number of events that begin together, or 0 if they begin one by one.
  [[nodiscard]] Answer begin(const Event& event, std::size_t slots, std::size_t batch, Duration now, Ticket& ticket);
  void end(const Event& event, const Outcome& outcome, const Ticket& ticket, Duration now);
  /// Returns from when an event may begin that a rate has made wait since the last call.
  [[nodiscard]] std::optional<Duration> take_opening() noexcept { return std::exchange(opening_, std::nullopt); }

 private:
  const Route& route_;
  std::atomic<Timestamp> zero_{};
  Duration timeout_{0};
  std::size_t under_way_{0};
  std::map<Endpoint, std::size_t> at_endpoints_;
  std::optional<Duration> opening_;
};

}  // namespace waybill
