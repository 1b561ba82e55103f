#pragma once
// Bounds in bytes on what a store hands out at a time. Each ends with the event that reaches it, so that no event is
// too large to be handed out. A bound of 0 is none.

#include <algorithm>
#include <cstddef>
#include <limits>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// What counts of an event: the fields that may be long.
[[nodiscard]] inline std::size_t content_bytes(const EventContent& event) noexcept {
  return event.event_payload.size() + (event.event_headers ? event.event_headers->size() : 0);
}

/// Counts events against a bound.
class ByteBudget {
 public:
  explicit ByteBudget(std::size_t most = 0) noexcept : left_(most != 0 ? most : kUnbounded) {}

  void take(const EventContent& event) noexcept { left_ -= std::min(left_, content_bytes(event)); }
  [[nodiscard]] bool spent() const noexcept { return left_ == 0; }
  [[nodiscard]] std::size_t left() const noexcept { return left_; }
  /// How many events of this size it still takes.
  [[nodiscard]] std::size_t room_for(std::size_t each) const noexcept {
    return spent() ? 0 : (left_ - 1) / std::max<std::size_t>(each, 1) + 1;
  }

 private:
  static constexpr std::size_t kUnbounded = std::numeric_limits<std::size_t>::max();
  std::size_t left_;
};

/// Whether query() stopped at one of the page's bounds: there may be more events behind these.
[[nodiscard]] inline bool is_full(const Page& page, std::span<const Event> events) noexcept {
  ByteBudget budget(page.max_bytes);
  for (const Event& event : events) budget.take(event);
  return events.size() >= page.limit || budget.spent();
}

/// The bytes of a claim, shared as its places are (ClaimShares). Retries, scheduled events and new ones each get one
/// event however large the others' are: so none starves, and a claim is above its bound by three events at most.
class ClaimBudget {
 public:
  ClaimBudget() = default;
  explicit ClaimBudget(const ClaimRequest& request) noexcept
      : whole_(request.max_bytes), per_place_(request.max_bytes == 0 ? 0 : request.max_bytes / request.limit + 1) {}

  // Each begins a pass of the claim:
  void begin_share(std::size_t places) noexcept { pass_ = ByteBudget(places * per_place_); }
  void begin_new() noexcept { pass_ = whole_.spent() ? ByteBudget(1) : whole_; }
  void begin_lending() noexcept { pass_ = whole_; }

  void take(const EventContent& event) noexcept {
    whole_.take(event);
    pass_.take(event);
  }
  [[nodiscard]] const ByteBudget& pass() const noexcept { return pass_; }
  [[nodiscard]] const ByteBudget& whole() const noexcept { return whole_; }

 private:
  ByteBudget whole_;
  ByteBudget pass_;
  std::size_t per_place_{0};
};

}  // namespace waybill
