// The thread pool on which the HTTP server runs handlers that may block.

#include "server/workers.hpp"

#include <utility>

#include "waybill/detail/threads.hpp"

namespace waybill::server {
namespace {

constexpr std::size_t kMostThreads = 64;

}  // namespace

Workers::~Workers() {
  {
    const std::lock_guard lock{mutex_};
    ending_ = true;
  }
  changed_.notify_all();
  for (std::thread& thread : threads_) thread.join();
}

void Workers::run(std::size_t bytes, std::function<void()> job) {
  const std::lock_guard lock{mutex_};
  waiting_.push_back({bytes, std::move(job)});
  admit();
}

std::size_t Workers::waiting() {
  const std::lock_guard lock{mutex_};
  return waiting_.size();
}

void Workers::admit() {
  while (!waiting_.empty() && under_way_ < kMostThreads &&
         (under_way_ < 2 || bytes_ + waiting_.front().bytes <= kMostBytes)) {
    ++under_way_;
    bytes_ += waiting_.front().bytes;
    admitted_.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
    if (threads_.size() < under_way_ && !ending_) threads_.push_back(detail::start_thread([this] { work(); }));
    changed_.notify_one();
  }
}

void Workers::work() {
  std::unique_lock lock{mutex_};
  for (;;) {
    changed_.wait(lock, [this] { return ending_ || !admitted_.empty(); });
    if (admitted_.empty()) return;
    const Job job = std::move(admitted_.front());
    admitted_.pop_front();
    lock.unlock();
    job.call();
    lock.lock();
    --under_way_;
    bytes_ -= job.bytes;
    admit();
  }
}

}  // namespace waybill::server
