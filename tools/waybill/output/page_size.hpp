#pragma once
// Chooses how many events to read with their payloads. A database server sends all that were asked for, even those
// that a page's limit of bytes then leaves out. So a list begins with few, and goes by the sizes that it has seen.

#include <algorithm>
#include <span>

#include "waybill/event.hpp"

namespace waybill::cli {

inline constexpr std::size_t kFirstEventsWithPayloads = 8;

/// Returns how many events would fit into `bytes`, were they all as large as the largest of `last`.
[[nodiscard]] inline std::size_t next_events_with_payloads(std::span<const Event> last, std::size_t bytes) {
  constexpr std::size_t kMost = 200;
  std::size_t largest = 1;
  for (const Event& event : last) largest = std::max(largest, event.event_payload.size());
  return last.empty() ? kFirstEventsWithPayloads : std::clamp(bytes / largest, kFirstEventsWithPayloads, kMost);
}

}  // namespace waybill::cli
