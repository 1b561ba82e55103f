#pragma once
// Threads for what may wait.

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace waybill::server {

/// Does each job on a thread of its own, as long as there are fewer than 64 and those under way work on no more than
/// kMostBytes together; two may always run. Jobs begin in order. Thread-safe.
class Workers {
 public:
  static constexpr std::size_t kMostBytes = 4 << 20;

  Workers() = default;
  /// Does what was given first.
  ~Workers();
  Workers(const Workers&) = delete;
  Workers& operator=(const Workers&) = delete;

  /// The job must not throw.
  void run(std::size_t bytes, std::function<void()> job);
  /// Jobs that may not begin yet.
  [[nodiscard]] std::size_t waiting();

 private:
  struct Job {
    std::size_t bytes;
    std::function<void()> call;
  };

  void admit();
  void work();

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Job> waiting_;
  std::deque<Job> admitted_;  ///< for the next free thread
  std::size_t under_way_{0};  ///< admitted or running
  std::size_t bytes_{0};      ///< of those
  bool ending_{false};
  std::vector<std::thread> threads_;
};

}  // namespace waybill::server
