#pragma once
// Helpers for a store that is a bounded buffer (`max_events`, `max_bytes`) and drops undelivered events when it is
// full: how many events it may keep, and the warning about those that it drops.

#include <algorithm>
#include <cstdint>
#include <string>

#include "core/internal/wording.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// Returns how many unfinished events the buffer may hold after a call that has appended `appended` events.
///
/// That is normally `max_events`. But events in progress can't be dropped, and after a power cut they may fill the
/// buffer until their leases expire. They must not push out the events that were just appended, so the limit then
/// grows.
[[nodiscard]] constexpr std::uint64_t effective_buffer_capacity(std::uint64_t max_events, std::uint64_t in_progress,
                                                                std::uint64_t appended) noexcept {
  return std::max(max_events, in_progress + std::min(appended, max_events));
}

/// What one transaction has dropped.
struct Drops {
  static constexpr const char* kCauseMaxEvents = "it holds max_events";
  static constexpr const char* kCauseMaxBytes = "the file has reached max_bytes";
  static constexpr const char* kCauseDiskFull = "there is no room on the disk";

  std::uint64_t events{0};
  const char* cause{kCauseMaxEvents};

  /// Call it without a lock, since the sink is the user's code.
  void report(const LogSink& log) const {
    if (events != 0 && log)
      log(LogLevel::warning,
          "the buffer is full: " + counted(events, "undelivered event") + " dropped, because " + cause);
  }
};

}  // namespace waybill::backends
