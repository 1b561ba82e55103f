#pragma once
// A thread pool for jobs that may block.

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace waybill::server {

/// Runs up to 64 jobs at once, as long as their bytes add up to no more than kMaxActiveBytes. Two jobs may always run.
/// Jobs begin in order. Thread-safe.
class WorkerPool {
 public:
  static constexpr std::size_t kMaxActiveBytes = 4 << 20;

  WorkerPool() = default;
  /// Finishes all jobs that were submitted.
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  /// The job must not throw.
  void submit(std::size_t bytes, std::function<void()> job);
  /// Returns the number of jobs that can't begin yet.
  [[nodiscard]] std::size_t waiting_job_count();

 private:
  struct Job {
    std::size_t bytes;
    std::function<void()> call;
  };

  void admit_waiting_jobs();
  void worker_loop();

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Job> waiting_jobs_;
  std::deque<Job> admitted_jobs_;  ///< They wait for the next free thread.
  std::size_t active_jobs_{0};     ///< The jobs that are admitted or running.
  std::size_t active_bytes_{0};    ///< The bytes of those jobs.
  bool is_stopping_{false};
  std::vector<std::thread> threads_;
};

}  // namespace waybill::server
