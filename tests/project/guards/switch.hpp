#pragma once
// Takes one guard out at run time. It is part of the copy that tools/dev/guards builds, never of the product.

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <type_traits>

namespace waybill_guards {

/// Appends the number to the file WAYBILL_GUARD_TRACE, and returns false if WAYBILL_GUARD is that number.
[[gnu::cold]] inline bool is_kept_after_noting(unsigned long guard) {
  const int error = errno;  // The code behind the guard may report it.
  if (const char* trace = std::getenv("WAYBILL_GUARD_TRACE")) {
    rlimit limit{};  // The guard may be one for a process that has run out of descriptors.
    ::getrlimit(RLIMIT_NOFILE, &limit);
    const rlimit highest{limit.rlim_max, limit.rlim_max};
    int file = ::open(trace, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (file < 0 && ::setrlimit(RLIMIT_NOFILE, &highest) == 0) {
      file = ::open(trace, O_WRONLY | O_APPEND | O_CLOEXEC);
      ::setrlimit(RLIMIT_NOFILE, &limit);
    }
    if (file >= 0) {
      ::dprintf(file, "%lu\n", guard);
      ::close(file);
    }
  }
  errno = error;
  const char* removed = std::getenv("WAYBILL_GUARD");
  return removed == nullptr || std::strtoul(removed, nullptr, 10) != guard;
}

template <unsigned long kGuard>
[[gnu::noinline]] bool is_kept() {
  static const bool kept = is_kept_after_noting(kGuard);
  return kept;
}

/// Stands in place of a guard's condition.
template <unsigned long kGuard>
constexpr bool applies(bool condition) {
  return condition && (std::is_constant_evaluated() || is_kept<kGuard>());
}

}  // namespace waybill_guards
