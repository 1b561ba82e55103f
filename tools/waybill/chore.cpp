#include "chore.hpp"

#include <utility>

namespace waybill::cli {

ChoreThread::Running ChoreThread::start(Chores chores) {
  thread_ = std::thread([this, own = std::move(chores)] { run(own); });
  return {this, [](ChoreThread* self) { self->end(); }};
}

void ChoreThread::stir() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(stirred_, true)) changed_.notify_one();
}

void ChoreThread::end() {
  {
    const std::lock_guard lock(mutex_);
    ended_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void ChoreThread::run(const Chores& chores) {
  std::unique_lock lock(mutex_);
  while (!ended_) {
    const bool stirred = std::exchange(stirred_, false);
    lock.unlock();
    const Duration wait = chores(stirred).value_or(std::chrono::days{1});
    const auto done = std::chrono::steady_clock::now();
    lock.lock();
    changed_.wait_until(lock, done + wait, [this] { return ended_ || stirred_; });
    changed_.wait_until(lock, done + std::min<Duration>(wait, std::chrono::seconds{1}), [this] { return ended_; });
  }
}

}  // namespace waybill::cli
