#pragma once
// Limits the total size of the events that one query or claim returns, since a limit on their number alone would let
// large payloads exhaust the memory. The event that reaches a limit is still included, so none is too large to be
// returned. A limit of 0 means no limit. This header is internal and not meant for users.

#include <algorithm>
#include <cstddef>
#include <limits>
#include <span>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the size that counts against a limit: that of the payload and the headers, which alone can be long.
[[nodiscard]] inline std::size_t content_bytes(const EventContent& event) noexcept {
  return event.event_payload.size() + (event.event_headers ? event.event_headers->size() : 0);
}

/// Counts the bytes of events against one limit.
class ByteBudget {
 public:
  explicit ByteBudget(std::size_t most = 0) noexcept : bytes_left_(most != 0 ? most : kUnbounded) {}

  void take(std::size_t bytes) noexcept { bytes_left_ -= std::min(bytes_left_, bytes); }
  void take(const EventContent& event) noexcept { take(content_bytes(event)); }
  [[nodiscard]] bool spent() const noexcept { return bytes_left_ == 0; }
  [[nodiscard]] std::size_t left() const noexcept { return bytes_left_; }
  /// Returns how many more events of `each` bytes fit.
  [[nodiscard]] std::size_t room_for(std::size_t each) const noexcept {
    return spent() ? 0 : (bytes_left_ - 1) / std::max<std::size_t>(each, 1) + 1;
  }

 private:
  static constexpr std::size_t kUnbounded = std::numeric_limits<std::size_t>::max();
  std::size_t bytes_left_;
};

/// Returns true if query() stopped at the page's limit of events or bytes, so that more events may follow.
[[nodiscard]] inline bool is_full(const Page& page, std::span<const Event> events) noexcept {
  ByteBudget budget(page.max_bytes);
  for (const Event& event : events) budget.take(event);
  return events.size() >= page.limit || budget.spent();
}

/// Divides the bytes of a claim as ClaimShares divides its events. Retries, scheduled and new events each get one event
/// however large the others are, so none starves and a claim exceeds its limit by three events at most.
class ClaimBudget {
 public:
  ClaimBudget() = default;
  explicit ClaimBudget(const ClaimRequest& request) noexcept
      : claim_budget_(request.max_bytes),
        bytes_per_event_slot_(request.max_bytes == 0 ? 0 : request.max_bytes / request.limit + 1) {}

  // A claim makes several passes over the table. Each of these three methods starts one, and sets its budget, pass().
  // Retries and scheduled events first get a share, in proportion to their `places` in the batch. New events get the
  // rest, and what they leave is then "lent" to the first two kinds.
  void begin_share(std::size_t places) noexcept { pass_budget_ = ByteBudget(places * bytes_per_event_slot_); }
  void begin_new() noexcept { pass_budget_ = claim_budget_.spent() ? ByteBudget(1) : claim_budget_; }
  void begin_lending() noexcept { pass_budget_ = claim_budget_; }

  void take(std::size_t bytes) noexcept {
    claim_budget_.take(bytes);
    pass_budget_.take(bytes);
  }
  void take(const EventContent& event) noexcept { take(content_bytes(event)); }
  [[nodiscard]] const ByteBudget& pass() const noexcept { return pass_budget_; }
  [[nodiscard]] const ByteBudget& whole() const noexcept { return claim_budget_; }

 private:
  ByteBudget claim_budget_;
  ByteBudget pass_budget_;
  std::size_t bytes_per_event_slot_{0};
};

}  // namespace waybill
