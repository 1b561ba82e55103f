#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <queue>
#include <span>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::transports {

/// Decides which events of a batch may be in flight, by their indexes and earliest first. Two of one aggregate never
/// are, because a destination that refuses the first may well take the second. Thread-confined.
class AggregateWindow {
 public:
  AggregateWindow(std::span<const Event> events, std::size_t width);

  /// Returns an event that is in flight from now on, or nullopt if none may start now.
  [[nodiscard]] std::optional<std::size_t> next();
  /// Ends an event's flight. Unless it was delivered, the rest of its aggregate never get their turn.
  void end(std::size_t at, bool delivered);
  /// Ends its flight and gives it another turn.
  void repeat(std::size_t at);
  /// Ends its flight and gives it another turn with nothing else in flight.
  void repeat_alone(std::size_t at);

  [[nodiscard]] bool idle() const noexcept { return flying_ == 0; }
  /// Returns whether the event in flight has its turn from repeat_alone().
  [[nodiscard]] bool alone() const noexcept { return alone_; }

 private:
  using Queue = std::priority_queue<std::size_t, std::vector<std::size_t>, std::greater<>>;

  std::size_t width_;
  std::vector<std::size_t> follower_;  ///< It is the next event of the same aggregate, or 0.
  Queue waiting_;
  Queue loners_;
  std::size_t flying_{0};
  bool alone_{false};
};

}  // namespace waybill::transports
