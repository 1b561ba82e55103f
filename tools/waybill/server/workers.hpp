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

/// Does each job on a thread of its own, as long as there are fewer than 64. Thread-safe.
class Workers {
 public:
  Workers() = default;
  /// Does what was given first.
  ~Workers();
  Workers(const Workers&) = delete;
  Workers& operator=(const Workers&) = delete;

  /// The job must not throw.
  void run(std::function<void()> job);

 private:
  void work();

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::function<void()>> jobs_;
  std::size_t idle_{0};
  bool ending_{false};
  std::vector<std::thread> threads_;
};

}  // namespace waybill::server
