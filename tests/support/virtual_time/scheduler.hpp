#pragma once
// The scheduler behind VirtualTime, as the replacements of the C library's functions use it.
//
// Only the thread whose turn it is calls these functions, so they need no lock. Both source files are compiled without
// sanitizers, and pass turns by a bare futex. The thread sanitizer therefore sees only the locks of the code under
// test, and finds its races as it would in real time.

#include <dlfcn.h>
#include <poll.h>
#include <pthread.h>

#include <cstdint>
#include <ctime>
#include <limits>

namespace waybill::test::scheduler {

/// Nanoseconds since the VirtualTime was made.
using Time = std::int64_t;
inline constexpr Time kNever = std::numeric_limits<Time>::max();
inline constexpr Time kSecond = 1'000'000'000;

/// Returns whether the calling thread runs in virtual time. Only then may it call the functions below.
[[nodiscard]] bool is_active() noexcept;

[[nodiscard]] Time now() noexcept;
/// Returns what a clock showed when the VirtualTime was made.
[[nodiscard]] Time start_of(clockid_t clock) noexcept;

/// Lets others run until one of them wakes this address, or until the deadline. Returns false at the deadline.
bool wait(const void* address, Time deadline) noexcept;
/// Does the same until one of the descriptors is ready.
void wait_for_descriptors(pollfd* descriptors, nfds_t count, Time deadline) noexcept;
/// Ends the wait of up to `most` threads, and returns how many there were. The caller keeps its turn.
int wake(const void* address, int most = std::numeric_limits<int>::max()) noexcept;
/// Counts towards the caller's time slice, and sleeps if that is used up.
void count_operation() noexcept;

[[nodiscard]] int start_thread(pthread_t* handle, const pthread_attr_t* attributes, void* (*function)(void*),
                               void* argument) noexcept;
void wait_for_end_of(pthread_t handle) noexcept;

/// Finds the function that a replacement hides. That is the sanitizer's wrapper, if there is one. It takes no lock, and
/// can be called before main().
inline void* find_original(void*& known, const char* name, const char* sanitizers_name) noexcept {
  void* found = __atomic_load_n(&known, __ATOMIC_RELAXED);
  if (found != nullptr) return found;
  found = ::dlsym(RTLD_DEFAULT, sanitizers_name);
  if (found == nullptr) found = ::dlsym(RTLD_NEXT, name);
  __atomic_store_n(&known, found, __ATOMIC_RELAXED);
  return found;
}

}  // namespace waybill::test::scheduler

/// `WAYBILL_ORIGINAL(poll)(descriptors, 1, 0)` calls the C library's own function.
#define WAYBILL_ORIGINAL(name)                                                                     \
  ([] {                                                                                            \
    static void* known = nullptr;                                                                  \
    void* found = ::waybill::test::scheduler::find_original(known, #name, "__interceptor_" #name); \
    return reinterpret_cast<decltype(&::name)>(found);                                             \
  }())
