#pragma once

#include <sys/resource.h>

#include <algorithm>
#include <cstddef>

namespace waybill::detail {

/// Returns how many connections the senders that share a poller may have together. They leave half of the process's
/// descriptors to its store and to the application.
[[nodiscard]] inline std::size_t most_shared_connections() noexcept {
  constexpr rlim_t kFewest = 16;
  constexpr rlim_t kMost = 2048;
  rlimit limit{};
  return static_cast<std::size_t>(
      ::getrlimit(RLIMIT_NOFILE, &limit) == 0 ? std::clamp<rlim_t>(limit.rlim_cur / 2, kFewest, kMost) : kMost);
}

}  // namespace waybill::detail
