#pragma once
// Child processes, threads and clocks, and the resources that a process has used.

#include <sys/types.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace waybill::bench {

/// The bytes that this process has asked the kernel to write, and those that went to a disk.
struct IoCounters {
  std::uint64_t wchar{0};
  std::uint64_t write_bytes{0};
};
[[nodiscard]] IoCounters io_counters();

/// Returns the CPU time of all threads of a process. 0 means this process.
[[nodiscard]] double cpu_seconds(pid_t process = 0);

/// Reads a monotonic clock that is the same in all processes.
[[nodiscard]] std::int64_t monotonic_ns();

[[nodiscard]] double seconds_since(std::chrono::steady_clock::time_point start);
/// Calls `work` with 0 to `count` - 1, each on a thread of its own, and returns the seconds taken. Rethrows a failure.
[[nodiscard]] double seconds_in_threads(std::size_t count, const std::function<void(std::size_t)>& work);

/// Returns the microseconds since 1970.
[[nodiscard]] std::int64_t now_microseconds();

/// A measure fails if a child takes longer than this for one task.
inline constexpr std::chrono::seconds kChildTimeout{300};

/// Sleeps, and throws Interrupted when a signal came.
void interruptible_sleep(std::chrono::microseconds length);

/// Memory that forked children share. `ProcessShared` puts a T in it, which must have only atomics and plain data.
class SharedMemory {
 public:
  explicit SharedMemory(std::size_t size);
  ~SharedMemory();
  SharedMemory(const SharedMemory&) = delete;
  SharedMemory& operator=(const SharedMemory&) = delete;
  [[nodiscard]] void* data() const noexcept { return data_; }

 private:
  std::size_t size_;
  void* data_;
};

template <class T>
class ProcessShared {
 public:
  ProcessShared() : memory_(sizeof(T)), value_(new (memory_.data()) T()) {}
  [[nodiscard]] T* operator->() const noexcept { return value_; }
  [[nodiscard]] T& operator*() const noexcept { return *value_; }

 private:
  SharedMemory memory_;
  T* value_;
};

/// A forked child. It is killed when this goes away, and when this process dies.
class ChildProcess {
 public:
  /// Runs `body` in a child and ends it; an exception is printed to stderr and makes the exit status 1.
  explicit ChildProcess(const std::function<void()>& body);
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  [[nodiscard]] pid_t pid() const noexcept { return pid_; }
  /// Polls until `done`; throws std::runtime_error when the child has ended or the time is up first, Interrupted after
  /// a signal.
  void wait_until(const std::function<bool()>& done, std::chrono::seconds limit, const std::string& what) const;
  /// Throws std::runtime_error when it did not end well within the time.
  void join(std::chrono::seconds limit);

 private:
  [[nodiscard]] bool ended() const;
  pid_t pid_{-1};
  mutable int status_{0};
  mutable bool reaped_{false};
};

struct ProgramRun {
  int exit_status{0};
  double seconds{0};
  std::uint64_t peak_rss_bytes{0};  ///< The peak is sampled from VmHWM, as ru_maxrss would include the parent's memory.
};

/// Runs a program with its output in files, and waits for it. After a signal it kills it and throws Interrupted.
[[nodiscard]] ProgramRun run_program(const std::vector<std::string>& command, const std::filesystem::path& output,
                                     const std::filesystem::path& errors);
[[nodiscard]] std::string first_line(const std::filesystem::path& file);

}  // namespace waybill::bench
