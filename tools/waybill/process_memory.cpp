// Tunes the allocator and the threads' stacks for the `waybill` command, and returns unused memory to the system.

#include "process_memory.hpp"

#include <malloc.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <ctime>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#ifdef WAYBILL_WITH_MIMALLOC
#include <mimalloc.h>
#endif

namespace waybill::cli {
namespace {

constexpr std::size_t kThreadStackBytes = 512U << 10U;

/// Lets glibc keep up to 8 MiB of freed memory. Each batch of events allocates and frees about the same amount, and
/// with the default threshold, returning that to the kernel every time takes a quarter of a relay's CPU time.
void keep_memory_between_batches() {
#ifdef __GLIBC__
  mallopt(M_TRIM_THRESHOLD, 8 << 20);
#endif
}

/// Sets the stack size of all later threads. The usual 8 MiB count in full, used or not, against `ulimit -d` and on a
/// system without overcommit.
[[maybe_unused]] void use_small_stacks() {
  pthread_attr_t attributes;
  if (::pthread_attr_init(&attributes) != 0) return;
  if (::pthread_attr_setstacksize(&attributes, kThreadStackBytes) == 0) ::pthread_setattr_default_np(&attributes);
  ::pthread_attr_destroy(&attributes);
}

#if defined(WAYBILL_SMALL) && defined(__GLIBC__)
/// Returns start and length of each private, read-only mapping whose pages are all as in its file. Such pages can be
/// dropped, since the kernel reads them in again on demand. Relocations, a debugger's breakpoints and an unpacker's
/// output are anonymous pages, which would be lost.
///
/// In /proc/self/smaps a mapping begins with a line like `55d0-55e0 r-xp ... /usr/bin/waybill`. Among the lines that
/// follow are `Anonymous:` and then `Swap:`, which must both be 0 kB.
std::vector<std::pair<void*, std::size_t>> unchanged_file_mappings() {
  std::vector<std::pair<void*, std::size_t>> found;
  std::ifstream mappings("/proc/self/smaps");
  std::pair<void*, std::size_t> candidate{};
  for (std::string line; std::getline(mappings, line);) {
    void* start = nullptr;
    void* end = nullptr;
    char access[5] = {};
    if (std::sscanf(line.c_str(), "%p-%p %4s", &start, &end, access) == 3) {
      const bool suits = access[1] == '-' && access[3] == 'p' && line.find('/') != std::string::npos;
      candidate = {suits ? start : nullptr, static_cast<char*>(end) - static_cast<char*>(start)};
    } else if (line.starts_with("Anonymous:") || line.starts_with("Swap:")) {  // in this order
      if (!line.ends_with(" 0 kB")) candidate = {};
      if (candidate.first != nullptr && line.starts_with("Swap:")) found.push_back(candidate);
    }
  }
  return found;
}

/// Shrinks the resident size of an idle process, by trimming the heap and dropping the unchanged pages of the program
/// and its libraries. release_if_idle() is called once per kInterval. It releases memory after an interval with little
/// CPU time, if the interval before was busy or page faults show that the process has grown.
class IdleMemoryReleaser {
 public:
  static constexpr timespec kInterval{10, 0};

  void release_if_idle() {
    rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    const auto time = std::chrono::seconds{usage.ru_utime.tv_sec + usage.ru_stime.tv_sec} +
                      std::chrono::microseconds{usage.ru_utime.tv_usec + usage.ru_stime.tv_usec};
    const bool is_busy = time - std::exchange(last_cpu_time_, time) > kMaxIdleCpuTime;
    // Page faults right after a release are no growth: they only bring back the pages that an idle process uses.
    const bool has_grown =
        usage.ru_minflt - std::exchange(last_page_faults_, usage.ru_minflt) > kMaxIdlePageFaults && !has_released_;
    has_released_ = !is_busy && (has_grown || was_busy_);
    was_busy_ = is_busy;
    if (!has_released_) return;
    const auto mappings = unchanged_file_mappings();
    ::malloc_trim(0);
    for (const auto& [start, length] : mappings) ::madvise(start, length, MADV_DONTNEED);
  }

 private:
  static constexpr std::chrono::milliseconds kMaxIdleCpuTime{100};  ///< The limit for one interval.
  static constexpr long kMaxIdlePageFaults = 8;

  std::chrono::microseconds last_cpu_time_{0};
  long last_page_faults_{0};
  bool was_busy_{false};
  bool has_released_{false};
};
#endif

/// The time for which mimalloc keeps freed pages. Its version 2.1 has renamed that option.
template <class Option>
constexpr Option mimalloc_purge_delay_option() {
  if constexpr (requires { Option::mi_option_purge_delay; })
    return Option::mi_option_purge_delay;
  else
    return Option::mi_option_decommit_delay;
}

}  // namespace

void return_freed_memory_at_once() {
#ifdef WAYBILL_WITH_MIMALLOC
  mi_option_set(mimalloc_purge_delay_option<mi_option_t>(), 0);
#endif
}

int await_signal_and_release_memory(const sigset_t& signals) {
#if defined(WAYBILL_SMALL) && defined(__GLIBC__)
  static IdleMemoryReleaser watch;
  const int signal = ::sigtimedwait(&signals, nullptr, &IdleMemoryReleaser::kInterval);
  if (signal == -1 && errno == EAGAIN) watch.release_if_idle();
  return std::max(signal, 0);
#else
  int signal = 0;
  return ::sigwait(&signals, &signal) == 0 ? signal : 0;
#endif
}

void set_up_memory() {
  keep_memory_between_batches();
#ifndef WAYBILL_SANITIZED  // their frames and thread-local storage are many times as large
  use_small_stacks();
#endif
}

}  // namespace waybill::cli
