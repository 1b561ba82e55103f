#pragma once
// Webhook subscriptions normally deliver on one event loop (SenderLoop), which has a limited number of
// connections. This file decides how many of them each subscription may use.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "sender_loop.hpp"

namespace waybill::subscribed {

/// Divides a fixed number of connections (slots) among subscriptions, so that receivers that hang can't take them all.
///
/// While more than half of the slots are free, a subscription takes what its own limits allow. After that it may hold
/// only a sixteenth of the number that is still free, as with the dynamic thresholds of a network switch's buffer. So
/// the more destinations are slow or hang, the fewer slots each gets, and some are left for the others. Nobody has to
/// decide which destinations are the slow ones.
class SharedSlots {
 public:
  explicit SharedSlots(std::size_t total) : total_slots_(total) {}

  /// Returns the slots that a window uses. Large events count for more, which bounds the memory of all windows too.
  [[nodiscard]] static std::size_t used_by(Lane& lane) {
    constexpr std::size_t kBytesOfSlot = 128U << 10;
    if (!transport_of(lane).shares_thread()) return 0;
    const WindowLoad load = lane.window().load();
    return std::max(lane.slots_needed(load), load.bytes / kBytesOfSlot);
  }

  void take(std::size_t slots) noexcept { used_slots_ += slots; }
  /// Returns how many more events a subscription may claim that uses `own` slots.
  [[nodiscard]] std::size_t claim_allowance(std::size_t own) const noexcept {
    constexpr std::size_t kParts = 16;
    const std::size_t free = total_slots_ - std::min(total_slots_, used_slots_);
    if (2 * free > total_slots_) return SIZE_MAX;
    const std::size_t share = (free + kParts - 1) / kParts;
    return share - std::min(share, own);
  }

 private:
  std::size_t total_slots_;
  std::size_t used_slots_{0};
};

}  // namespace waybill::subscribed
