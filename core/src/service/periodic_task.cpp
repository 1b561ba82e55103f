#include "waybill/detail/periodic_task.hpp"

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
  thread_ = std::thread([this, own = std::move(task), first_wait] { run(own, first_wait); });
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
    changed_.wait_until(lock, done + std::min<Duration>(wait, std::chrono::seconds{1}), [this] { return ended_; });
    if (ended_) return;
    const bool woken = std::exchange(woken_, false);
    lock.unlock();
    wait = task(woken).value_or(std::chrono::days{1});
  }
}

void ThrottledTask::want_in(Duration time) {
  wanted_ = true;
  rested_ = std::chrono::steady_clock::now() + time;
}

std::optional<Duration> ThrottledTask::wait() const {
  if (!wanted_) return std::nullopt;
  return std::max(Duration{0}, std::chrono::ceil<Duration>(rested_ - std::chrono::steady_clock::now()));
}

void ThrottledTask::run_if_due(const std::function<void()>& work) {
  const auto begun = std::chrono::steady_clock::now();
  if (!wanted_ || begun < rested_) return;
  rested_ = begun + std::max<Duration>(least_, std::chrono::seconds{2});
  work();
  wanted_ = false;
  const auto ended = std::chrono::steady_clock::now();
  rested_ = ended + std::max(least_, std::chrono::ceil<Duration>(ended - begun) * factor_);
}

}  // namespace waybill
