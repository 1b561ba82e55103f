#pragma once
// Whose turn it is: aggregates side by side, the events of one aggregate one after another.

#include <cstddef>
#include <functional>
#include <optional>
#include <queue>
#include <span>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::transports {

/// The events of one batch, by their places in it; those that came first go first. Thread-confined.
/// Never two of an aggregate in flight: a destination that refuses the first may well take the second.
class AggregateWindow {
 public:
  AggregateWindow(std::span<const Event> events, std::size_t width);

  /// An event that is in flight from now on; nullopt: none may be, until one ends.
  [[nodiscard]] std::optional<std::size_t> next();
  /// Unless it was delivered, the rest of its aggregate never get their turn.
  void end(std::size_t at, bool delivered);
  /// It gets another turn.
  void repeat(std::size_t at);
  /// It gets another turn with nothing else in flight.
  void repeat_alone(std::size_t at);

  [[nodiscard]] bool idle() const noexcept { return flying_ == 0; }
  /// What is in flight has its turn by repeat_alone().
  [[nodiscard]] bool alone() const noexcept { return alone_; }

 private:
  using Queue = std::priority_queue<std::size_t, std::vector<std::size_t>, std::greater<>>;

  std::size_t width_;
  std::vector<std::size_t> follower_;  ///< in its aggregate; 0: none
  Queue waiting_;
  Queue loners_;
  std::size_t flying_{0};
  bool alone_{false};
};

}  // namespace waybill::transports
