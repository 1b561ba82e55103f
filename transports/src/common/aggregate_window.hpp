#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <queue>
#include <span>
#include <vector>

#include "waybill/event.hpp"

namespace waybill::transports {

/// Decides which events of a batch may be in flight, by their indexes and earliest first. Of each aggregate that
/// is one event, because a destination that refuses the first may well take the second. Only join() adds more, and
/// the aggregate goes on when all of those have ended, at the first that was not delivered. Thread-confined.
class AggregateWindow {
 public:
  AggregateWindow(std::span<const Event> events, std::size_t width);

  /// Returns an event that is in flight from now on, or nullopt if none may start now.
  [[nodiscard]] std::optional<std::size_t> next();
  /// Returns the next event of the aggregate if it may join `last`, which is the latest of it in flight.
  [[nodiscard]] std::optional<std::size_t> follower_of(std::size_t last) const;
  /// Puts the event that follower_of() has named in flight.
  void join(std::size_t last);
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

  enum class State : std::uint8_t { due, due_alone, delivered, failed };

  struct Entry {
    std::size_t follower{0};  ///< The follower is the next event of the same aggregate, or 0.
    std::size_t leader{0};    ///< The leader is the first of the events that are in flight together.
    std::size_t flying{0};    ///< For a leader, it counts those of them that have not ended.
    State state{State::due};
  };

  void start(std::size_t at, std::size_t leader);
  void finish(std::size_t at, State state);

  std::size_t width_;
  std::vector<Entry> entries_;
  Queue waiting_;
  Queue loners_;
  std::size_t flying_{0};
  bool alone_{false};
};

}  // namespace waybill::transports
