// Computes how many HTTP connections the webhooks that share one thread may have open together.
// Shared connections may use half of the process's file descriptors, which leaves the rest to stores and other files.

#include "core/internal/shared_connections.hpp"

#include <sys/resource.h>

#include <algorithm>

namespace waybill::detail {

std::size_t most_shared_connections() noexcept {
  constexpr rlim_t kFewest = 16;
  constexpr rlim_t kMost = 2048;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return kMost;
  return static_cast<std::size_t>(std::clamp<rlim_t>(limit.rlim_cur / 2, kFewest, kMost));
}

}  // namespace waybill::detail
