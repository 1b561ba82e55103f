// Three helpers for background work: StopFlag is a sleep that a stop can end, PeriodicTask repeats a function on a
// thread of its own, and ThrottledTask spaces out work according to how long it takes.

#include "core/internal/periodic_task.hpp"

#include "core/internal/threads.hpp"

namespace waybill {

void StopFlag::stop() noexcept {
  const std::lock_guard lock(mutex_);
  stopped_ = true;
  changed_.notify_all();
}

bool StopFlag::sleep(Duration time) const {
  std::unique_lock lock(mutex_);
  if (time > Duration{0}) changed_.wait_for(lock, time, [this] { return stopped_; });
  return !stopped_;
}

void PeriodicTask::start(Task task, Duration first_wait) {
  thread_ = detail::start_thread([this, own = std::move(task), first_wait] { run(own, first_wait); });
}

void PeriodicTask::wake() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(woken_, true)) changed_.notify_one();
}

void PeriodicTask::end() {
  {
    const std::lock_guard lock(mutex_);
    ended_ = true;
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void PeriodicTask::run(const Task& task, Duration wait) {
  for (;;) {
    const auto done = std::chrono::steady_clock::now();
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, done + wait, [this] { return ended_ || woken_; });
    // A wake() shortens the wait only to a second after the last call, so that frequent wakes share one call.
    changed_.wait_until(lock, done + std::min<Duration>(wait, std::chrono::seconds{1}), [this] { return ended_; });
    if (ended_) return;
    const bool woken = std::exchange(woken_, false);
    lock.unlock();
    wait = task(woken).value_or(std::chrono::days{1});
  }
}

void ThrottledTask::want_in(Duration time) {
  is_requested_ = true;
  pacer_.pause_for(time);
}

void ThrottledTask::run_if_due(const std::function<void()>& work) {
  if (!is_requested_ || !pacer_.is_due()) return;
  const Duration begun = steady_time();
  pacer_.pause_for(std::max<Duration>(pacer_.pacing().shortest, std::chrono::seconds{2}));  // The work may throw.
  work();
  is_requested_ = false;
  pacer_.pause_for(pacer_.pacing().pause_after(typical_run_time_.add(steady_time() - begun)));
}

}  // namespace waybill
