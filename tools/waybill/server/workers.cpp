// The thread pool on which the HTTP server runs handlers that may block.
//
// Each job declares how many bytes it will handle. Jobs wait in order until they are admitted, which limits both the
// number of active jobs and the sum of their bytes. Two may always be active, so that one large job does not block all
// others. Threads are started as they are needed, and stay until the pool is destroyed.

#include "server/workers.hpp"

#include <utility>

#include "core/internal/threads.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMaxWorkerThreads = 64;

}  // namespace

WorkerPool::~WorkerPool() {
  {
    const std::lock_guard lock{mutex_};
    is_stopping_ = true;
  }
  changed_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void WorkerPool::submit(std::size_t bytes, std::function<void()> job) {
  const std::lock_guard lock{mutex_};
  waiting_jobs_.push_back({bytes, std::move(job)});
  admit_waiting_jobs();
}

std::size_t WorkerPool::waiting_job_count() {
  const std::lock_guard lock{mutex_};
  return waiting_jobs_.size();
}

void WorkerPool::admit_waiting_jobs() {
  while (!waiting_jobs_.empty() && active_jobs_ < kMaxWorkerThreads &&
         (active_jobs_ < 2 || active_bytes_ + waiting_jobs_.front().bytes <= kMaxActiveBytes)) {
    ++active_jobs_;
    active_bytes_ += waiting_jobs_.front().bytes;
    admitted_jobs_.push_back(std::move(waiting_jobs_.front()));
    waiting_jobs_.pop_front();
    if (threads_.size() < active_jobs_ && !is_stopping_)
      threads_.push_back(detail::start_thread([this] { worker_loop(); }));
    changed_.notify_one();
  }
}

void WorkerPool::worker_loop() {
  std::unique_lock lock{mutex_};
  for (;;) {
    changed_.wait(lock, [this] { return is_stopping_ || !admitted_jobs_.empty(); });
    if (admitted_jobs_.empty()) return;
    const Job job = std::move(admitted_jobs_.front());
    admitted_jobs_.pop_front();
    lock.unlock();
    job.call();
    lock.lock();
    --active_jobs_;
    active_bytes_ -= job.bytes;
    admit_waiting_jobs();
  }
}

}  // namespace waybill::server
