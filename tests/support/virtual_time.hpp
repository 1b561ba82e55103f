#pragma once
// Runs unchanged code, with its threads, locks and time-outs, on a clock that jumps over every wait.

#include <chrono>
#include <cstdint>
#include <optional>

namespace waybill::test {

/// While it lives, the thread that made it and all threads started from there run in virtual time. Make it before
/// anything that reads a clock, and end all those threads before it goes away. Only one can exist at a time.
///
/// One thread runs at a time, until it waits. Time stands still while any thread can run, and otherwise jumps to the
/// earliest time-out. So a test can sleep for an hour at no cost, a busy machine changes nothing, and after a sleep the
/// other threads have done all that was due. If every thread waits for ever, the program aborts with a message.
///
/// It works by replacing the C library's clocks, sleeps, threads, mutexes, condition variables, futexes and poll() in
/// the test program. A clock that is passed around could not do the same: the runners also wait on condition variables
/// and in their stores, and hold locks while they do, so each of those would need a replacement in the product.
///
/// SQLite files work as usual. A wait for a socket is a real one, during which no other thread runs: so a database
/// server can be used, but none within the same program. Time would run away from a child process, and from a thread
/// that was started earlier.
class VirtualTime {
 public:
  struct Options {
    std::uint64_t seed{1};  ///< It chooses among the threads that can run.
    /// The wall clock's first reading. Without one, both clocks go on from the machine's.
    std::optional<std::chrono::sys_seconds> start{};
    /// A thread that takes so many locks and clock readings at one instant must sleep for a millisecond. Otherwise a
    /// loop that never waits would stop time.
    int time_slice{2'000};
  };

  /// The threads of one simulated process. A new thread belongs to the group of the thread that started it.
  struct Group {
    std::chrono::nanoseconds frozen_until{0};  ///< None of them runs before elapsed() reaches this, as after SIGSTOP.
    std::uint64_t slices_used_up{0};           ///< How often one of them had to sleep; see Options::time_slice.
  };

  VirtualTime() : VirtualTime(Options{}) {}
  explicit VirtualTime(const Options& options);
  ~VirtualTime();
  VirtualTime(const VirtualTime&) = delete;
  VirtualTime& operator=(const VirtualTime&) = delete;

  /// Returns the time since it was made. Unlike a clock's reading, this never lets another thread run.
  [[nodiscard]] static std::chrono::nanoseconds elapsed() noexcept;
  /// Returns the calling thread's group, or nullptr.
  [[nodiscard]] static Group* group() noexcept;
  /// Moves the calling thread to a group, which must outlive its threads.
  static void join_group(Group* group) noexcept;
};

}  // namespace waybill::test
