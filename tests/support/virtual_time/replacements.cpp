// The C library's functions that read a clock or wait. A program's own definitions hide the library's, also from shared
// libraries such as libstdc++ and SQLite. Outside virtual time each one just calls the original.

#undef _FORTIFY_SOURCE  // It would define poll() in the header.
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wmaybe-uninitialized"  // glibc 2.36 declares that poll() only writes its descriptors.
#endif

#include <linux/futex.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <cstdarg>

#include "support/virtual_time/scheduler.hpp"

// The thread sanitizer has this function.
extern "C" [[gnu::weak]] void __tsan_init();  // NOLINT(bugprone-reserved-identifier, readability-identifier-naming)

namespace {

using namespace waybill::test::scheduler;

constexpr Time kMicrosecond = 1'000;

/// The leak sanitizer yields at a program's exit while it holds the allocator's locks, and a search for the original
/// allocates. So this one is found at the start. Until then it is null.
const auto kOriginalYield = WAYBILL_ORIGINAL(sched_yield);

/// A time that would overflow is for ever.
Time length_of(const timespec& time) {
  return Time{time.tv_sec} >= kNever / kSecond / 2 ? kNever : time.tv_sec * kSecond + time.tv_nsec;
}

Time deadline_after(const timespec* length) {
  return length == nullptr || length_of(*length) == kNever ? kNever : now() + length_of(*length);
}

Time deadline_at(clockid_t clock, const timespec* moment) {
  return moment == nullptr || length_of(*moment) == kNever ? kNever : length_of(*moment) - start_of(clock);
}

Time read_clock(clockid_t clock) {
  count_operation();
  return start_of(clock) + now();
}

int waiting_for_mutexes = 0;  ///< It is mostly 0, and an unlock then has nobody to look for.

int lock(pthread_mutex_t* mutex) {
  count_operation();
  int result = 0;
  while ((result = WAYBILL_ORIGINAL(pthread_mutex_trylock)(mutex)) == EBUSY) {
    ++waiting_for_mutexes;
    wait(mutex, kNever);
    --waiting_for_mutexes;
  }
  if (result != 0 || &__tsan_init == nullptr) return result;
  // The sanitizer checks the order of locks only where they are taken by a call that may block.
  WAYBILL_ORIGINAL(pthread_mutex_unlock)(mutex);
  return WAYBILL_ORIGINAL(pthread_mutex_lock)(mutex);
}

int wait_on(pthread_cond_t* condition, pthread_mutex_t* mutex, Time deadline) {
  ::pthread_mutex_unlock(mutex);
  const bool was_woken = wait(condition, deadline);
  lock(mutex);
  return was_woken ? 0 : ETIMEDOUT;
}

/// A server answers in real time, and virtual time stands still meanwhile.
bool waits_for_itself(const pollfd* descriptors, nfds_t count) {
  struct stat status {};
  for (nfds_t at = 0; is_active() && at < count; ++at)
    if (::fstat(descriptors[at].fd, &status) == 0 && S_ISSOCK(status.st_mode)) return false;
  return is_active();
}

int poll_until(pollfd* descriptors, nfds_t count, Time deadline) {
  count_operation();
  for (;;) {
    const int ready = WAYBILL_ORIGINAL(poll)(descriptors, count, 0);
    if (ready != 0 || now() >= deadline) return ready;
    wait_for_descriptors(descriptors, count, deadline);
  }
}

/// libstdc++ builds futures, latches and waits on atomics from these three operations.
long futex(const int* word, int operation, int value, const timespec* time) {
  const int command = operation & FUTEX_CMD_MASK;
  if (command == FUTEX_WAKE) return wake(word, value);
  const clockid_t clock = (operation & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  const Time deadline = command == FUTEX_WAIT_BITSET ? deadline_at(clock, time) : deadline_after(time);
  const bool has_changed = __atomic_load_n(word, __ATOMIC_ACQUIRE) != value;
  if (!has_changed && wait(word, deadline)) return 0;
  errno = has_changed ? EAGAIN : ETIMEDOUT;
  return -1;
}

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the library's names are reserved ones.
#pragma GCC visibility push(default)
extern "C" {

int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const bool measures_work = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (!is_active() || measures_work) return WAYBILL_ORIGINAL(clock_gettime)(clock, time);
  const Time reading = read_clock(clock);
  time->tv_sec = static_cast<decltype(time->tv_sec)>(reading / kSecond);
  time->tv_nsec = static_cast<decltype(time->tv_nsec)>(reading % kSecond);
  return 0;
}

int gettimeofday(timeval* time, void* /*zone*/) noexcept {
  timespec exact{};
  ::clock_gettime(CLOCK_REALTIME, &exact);
  time->tv_sec = exact.tv_sec;
  time->tv_usec = static_cast<decltype(time->tv_usec)>(exact.tv_nsec / kMicrosecond);
  return 0;
}

int nanosleep(const timespec* length, timespec* left) {
  if (!is_active()) return WAYBILL_ORIGINAL(nanosleep)(length, left);
  wait(nullptr, deadline_after(length));
  return 0;
}

int usleep(useconds_t length) {
  if (!is_active()) return WAYBILL_ORIGINAL(usleep)(length);
  wait(nullptr, now() + Time{length} * kMicrosecond);
  return 0;
}

int sched_yield() noexcept {
  if (!is_active()) return kOriginalYield != nullptr ? kOriginalYield() : 0;
  count_operation();
  wait(nullptr, now());
  return 0;
}

int poll(pollfd* descriptors, nfds_t count, int milliseconds) {
  if (!waits_for_itself(descriptors, count)) return WAYBILL_ORIGINAL(poll)(descriptors, count, milliseconds);
  return poll_until(descriptors, count, milliseconds < 0 ? kNever : now() + milliseconds * (kSecond / 1'000));
}

int ppoll(pollfd* descriptors, nfds_t count, const timespec* length, const sigset_t* signals) {
  if (!waits_for_itself(descriptors, count)) return WAYBILL_ORIGINAL(ppoll)(descriptors, count, length, signals);
  return poll_until(descriptors, count, deadline_after(length));
}

long syscall(long number, ...) noexcept {
  std::va_list list;
  va_start(list, number);
  long words[6];  // NOLINT(*-avoid-c-arrays): a template's code might be shared with files that have a sanitizer.
  for (long& word : words) word = va_arg(list, long);
  va_end(list);
  if (!is_active() || number != SYS_futex)
    return WAYBILL_ORIGINAL(syscall)(number, words[0], words[1], words[2], words[3], words[4], words[5]);
  // NOLINTBEGIN(performance-no-int-to-ptr)
  return futex(reinterpret_cast<const int*>(words[0]), static_cast<int>(words[1]), static_cast<int>(words[2]),
               reinterpret_cast<const timespec*>(words[3]));
  // NOLINTEND(performance-no-int-to-ptr)
}

int pthread_create(pthread_t* handle, const pthread_attr_t* attributes, void* (*function)(void*),
                   void* argument) noexcept {
  if (!is_active()) return WAYBILL_ORIGINAL(pthread_create)(handle, attributes, function, argument);
  return start_thread(handle, attributes, function, argument);
}

int pthread_join(pthread_t handle, void** result) {
  if (is_active()) wait_for_end_of(handle);
  return WAYBILL_ORIGINAL(pthread_join)(handle, result);
}

int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  return is_active() ? lock(mutex) : WAYBILL_ORIGINAL(pthread_mutex_lock)(mutex);
}

int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  if (is_active() && waiting_for_mutexes > 0) wake(mutex);
  return WAYBILL_ORIGINAL(pthread_mutex_unlock)(mutex);
}

int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  return is_active() ? wait_on(condition, mutex, kNever) : WAYBILL_ORIGINAL(pthread_cond_wait)(condition, mutex);
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const timespec* moment) {
  if (!is_active()) return WAYBILL_ORIGINAL(pthread_cond_timedwait)(condition, mutex, moment);
  return wait_on(condition, mutex, deadline_at(CLOCK_REALTIME, moment));
}

int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock, const timespec* moment) {
  if (!is_active()) return WAYBILL_ORIGINAL(pthread_cond_clockwait)(condition, mutex, clock, moment);
  return wait_on(condition, mutex, deadline_at(clock, moment));
}

int pthread_cond_signal(pthread_cond_t* condition) noexcept {
  if (is_active()) wake(condition, 1);
  return WAYBILL_ORIGINAL(pthread_cond_signal)(condition);
}

int pthread_cond_broadcast(pthread_cond_t* condition) noexcept {
  if (is_active()) wake(condition);
  return WAYBILL_ORIGINAL(pthread_cond_broadcast)(condition);
}

}  // extern "C"
#pragma GCC visibility pop
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
