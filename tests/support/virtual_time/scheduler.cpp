#include "support/virtual_time/scheduler.hpp"

#include <linux/futex.h>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>

#include "support/virtual_time.hpp"

namespace waybill::test::scheduler {
namespace {

constexpr Time kSleepAfterSlice = kSecond / 1'000;
/// With a given start, the steady clock shows this at first: a machine that has been up for a while.
constexpr Time kFixedUptime = 1'000'000 * kSecond;

/// A thread in virtual time. It lies on that thread's own stack, or in its thread-local storage.
struct Thread {
  Thread* next{nullptr};
  pthread_t handle{};
  VirtualTime::Group* group{nullptr};
  int has_turn{0};  ///< It is a futex.

  // What it waits for:
  const void* address{nullptr};
  pollfd* descriptors{nullptr};
  nfds_t descriptor_count{0};
  Time runs_at{0};
  bool was_woken{false};

  [[nodiscard]] Time earliest_turn() const noexcept {
    const Time thawed = group != nullptr ? group->frozen_until.count() : 0;
    return runs_at > thawed ? runs_at : thawed;
  }
};

struct State {
  Thread* threads{nullptr};  ///< A list, with the newest first.
  Time now{0};
  Time wall_start{0};
  Time steady_start{0};
  std::uint64_t random{0};
  int time_slice{0};
  int operations{0};  ///< Those since time last moved.
  cpu_set_t processors{};
};

State state;
thread_local Thread own;
thread_local bool is_in_virtual_time = false;

[[noreturn]] void fail(const char* why) noexcept {
  (void)std::fprintf(stderr, "virtual time, after %.6f s: %s\n", static_cast<double>(state.now) / kSecond, why);
  std::abort();
}

std::uint64_t draw(std::uint64_t below) noexcept {
  state.random = state.random * 6'364'136'223'846'793'005U + 1'442'695'040'888'963'407U;
  return (state.random >> 33U) % below;
}

void give_turn(int& turn) noexcept {
  __atomic_store_n(&turn, 1, __ATOMIC_RELEASE);
  WAYBILL_ORIGINAL(syscall)(SYS_futex, &turn, FUTEX_WAKE_PRIVATE, 1);
}

void await_turn(int& turn) noexcept {
  while (__atomic_exchange_n(&turn, 0, __ATOMIC_ACQUIRE) == 0)
    WAYBILL_ORIGINAL(syscall)(SYS_futex, &turn, FUTEX_WAIT_PRIVATE, 0, nullptr);
}

void end_wait(Thread& thread) noexcept {
  thread.address = nullptr;
  thread.descriptors = nullptr;
  thread.runs_at = state.now;
}

Time earliest_turn() noexcept {
  Time earliest = kNever;
  for (const Thread* one = state.threads; one != nullptr; one = one->next)
    if (one->earliest_turn() < earliest) earliest = one->earliest_turn();
  return earliest;
}

// Nothing announces that a descriptor has become ready, so they are asked before time moves on.
void wake_those_with_ready_descriptors() noexcept {
  const timespec at_once{};
  for (Thread* one = state.threads; one != nullptr; one = one->next)
    if (one->descriptors != nullptr &&
        WAYBILL_ORIGINAL(syscall)(SYS_ppoll, one->descriptors, one->descriptor_count, &at_once, nullptr, 0) != 0)
      end_wait(*one);
}

Thread& choose_next() noexcept {
  if (earliest_turn() > state.now) {
    wake_those_with_ready_descriptors();
    const Time earliest = earliest_turn();
    if (earliest == kNever) fail("all threads wait for ever");
    if (earliest > state.now) {
      state.now = earliest;
      state.operations = 0;
    }
  }
  Thread* chosen = nullptr;
  std::uint64_t candidates = 0;
  for (Thread* one = state.threads; one != nullptr; one = one->next)
    if (one->earliest_turn() <= state.now && (++candidates == 1 || draw(candidates) == 0)) chosen = one;
  if (chosen == nullptr) fail("no thread is left");
  return *chosen;
}

void pass_turn(Time deadline) noexcept {
  const int error = errno;
  own.runs_at = deadline;
  own.was_woken = false;
  if (Thread& next = choose_next(); &next != &own) {
    give_turn(next.has_turn);
    await_turn(own.has_turn);
  }
  end_wait(own);
  errno = error;
}

void enter(VirtualTime::Group* group) noexcept {
  own = {.next = state.threads, .handle = ::pthread_self(), .group = group, .runs_at = state.now};
  state.threads = &own;
  is_in_virtual_time = true;
}

void leave() noexcept {
  Thread** link = &state.threads;
  while (*link != &own) link = &(*link)->next;
  *link = own.next;
  is_in_virtual_time = false;
}

/// Passes the turn on when a thread ends. It is the thread's first thread-local object, and so is destroyed after all
/// others, whose destructors may still take locks.
struct LastWords {
  LastWords() = default;
  LastWords(const LastWords&) = delete;
  LastWords& operator=(const LastWords&) = delete;
  ~LastWords() {
    wake(&own);
    leave();
    give_turn(choose_next().has_turn);
  }
};

struct Start {
  void* (*function)(void*);
  void* argument;
  VirtualTime::Group* group;
  int has_entered;
};

void* run_thread(void* pointer) {
  Start& given = *static_cast<Start*>(pointer);
  const Start start = given;
  thread_local const LastWords last_words;
  enter(start.group);
  give_turn(given.has_entered);
  await_turn(own.has_turn);
  return start.function(start.argument);
}

Time next_whole_second(clockid_t clock) noexcept {
  timespec time{};
  WAYBILL_ORIGINAL(clock_gettime)(clock, &time);
  return (Time{time.tv_sec} + 1) * kSecond;
}

// A turn passes several times faster within one processor, since no other one has to be woken.
void stay_on_this_processor() noexcept {
  ::sched_getaffinity(0, sizeof state.processors, &state.processors);
  const int processor = ::sched_getcpu();
  if (processor < 0) return;
  cpu_set_t one{};
  CPU_SET(static_cast<std::size_t>(processor), &one);
  ::sched_setaffinity(0, sizeof one, &one);
}

}  // namespace

bool is_active() noexcept { return is_in_virtual_time; }
Time now() noexcept { return state.now; }

Time start_of(clockid_t clock) noexcept {
  return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE ? state.wall_start : state.steady_start;
}

bool wait(const void* address, Time deadline) noexcept {
  own.address = address;
  pass_turn(deadline);
  return own.was_woken;
}

void wait_for_descriptors(pollfd* descriptors, nfds_t count, Time deadline) noexcept {
  own.descriptors = descriptors;
  own.descriptor_count = count;
  pass_turn(deadline);
}

int wake(const void* address, int most) noexcept {
  int woken = 0;
  for (Thread* one = state.threads; one != nullptr && woken < most; one = one->next) {
    if (one->address != address) continue;
    end_wait(*one);
    one->was_woken = true;
    ++woken;
  }
  return woken;
}

void count_operation() noexcept {
  if (++state.operations < state.time_slice) return;
  state.operations = 0;
  if (own.group != nullptr) ++own.group->slices_used_up;
  pass_turn(state.now + kSleepAfterSlice);
}

int start_thread(pthread_t* handle, const pthread_attr_t* attributes, void* (*function)(void*),
                 void* argument) noexcept {
  Start start{function, argument, own.group, 0};
  const int error = WAYBILL_ORIGINAL(pthread_create)(handle, attributes, run_thread, &start);
  if (error == 0) await_turn(start.has_entered);
  return error;
}

void wait_for_end_of(pthread_t handle) noexcept {
  for (const Thread* one = state.threads; one != nullptr; one = one->next) {
    if (::pthread_equal(one->handle, handle) == 0) continue;
    wait(one, kNever);
    return;
  }
}

}  // namespace waybill::test::scheduler

namespace waybill::test {

VirtualTime::VirtualTime(const Options& options) {
  using namespace scheduler;
  if (state.threads != nullptr) fail("there is a VirtualTime already");
  // The child of a fork has none of the other threads, so it goes on in real time.
  [[maybe_unused]] static const int once = ::pthread_atfork(nullptr, nullptr, [] { is_in_virtual_time = false; });
  state = {.wall_start =
               options.start ? options.start->time_since_epoch().count() * kSecond : next_whole_second(CLOCK_REALTIME),
           .steady_start = options.start ? kFixedUptime : next_whole_second(CLOCK_MONOTONIC),
           .random = options.seed,
           .time_slice = options.time_slice};
  stay_on_this_processor();
  enter(nullptr);
}

VirtualTime::~VirtualTime() {
  using namespace scheduler;
  leave();
  if (state.threads != nullptr) fail("a thread outlives its VirtualTime");
  ::sched_setaffinity(0, sizeof state.processors, &state.processors);
}

std::chrono::nanoseconds VirtualTime::elapsed() noexcept { return std::chrono::nanoseconds{scheduler::now()}; }
VirtualTime::Group* VirtualTime::group() noexcept { return scheduler::own.group; }
void VirtualTime::join_group(Group* group) noexcept { scheduler::own.group = group; }

}  // namespace waybill::test
