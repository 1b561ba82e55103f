#pragma once
// How many unfinished events a buffer keeps that drops its oldest ones, and how it tells of the others.

#include <algorithm>
#include <cstdint>
#include <string>

#include "waybill/detail/wording.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// Events in progress can't be dropped, and after a power cut they may hold every place until their leases end. They
/// must not push out the events of the call that is appending, so the buffer may be above its limit by that many.
[[nodiscard]] constexpr std::uint64_t buffer_places(std::uint64_t max_events, std::uint64_t in_progress,
                                                    std::uint64_t appended) noexcept {
  return std::max(max_events, in_progress + std::min(appended, max_events));
}

/// What one transaction has dropped.
struct Drops {
  static constexpr const char* kForMaxEvents = "it holds max_events";
  static constexpr const char* kForMaxBytes = "the file has reached max_bytes";
  static constexpr const char* kForDisk = "there is no room on the disk";

  std::uint64_t events{0};
  const char* cause{kForMaxEvents};

  /// Call it without a lock, since the sink is the user's code.
  void report(const LogSink& log) const {
    if (events != 0 && log)
      log(LogLevel::warning,
          "the buffer is full: " + counted(events, "undelivered event") + " dropped, because " + cause);
  }
};

}  // namespace waybill::backends
