#pragma once
// The second thread of a route's worker, which delivers while the first one claims events and records outcomes.

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "waybill/detail/threads.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Calls Relay::deliver() on a thread of its own, so that deliveries continue while the worker's thread waits for the
/// store. The thread starts when there is work for the first time. Thread-confined, except for the const methods.
class DeliveryThread {
 public:
  /// The relay must outlive it.
  explicit DeliveryThread(Relay& relay) : relay_(relay) {}
  ~DeliveryThread() { end(); }
  DeliveryThread(const DeliveryThread&) = delete;
  DeliveryThread& operator=(const DeliveryThread&) = delete;

  /// Implements RelayOptions::on_work.
  void notify() {
    try {
      if (!thread_.joinable()) thread_ = detail::start_thread([this] { run_thread_loop(); });
    } catch (const std::system_error&) {
      return deliver();  // The system has no thread to spare.
    }
    set_flag_and_notify(has_work_);
  }
  /// Waits for the deliveries under way.
  void end() {
    if (!thread_.joinable()) return;
    set_flag_and_notify(is_ending_);
    thread_.join();
    is_ending_ = false;
  }

  [[nodiscard]] bool is_busy() const noexcept { return deliver_call_began_at_.load() != kIdle; }
  /// Returns how long the current call of Relay::deliver() has lasted, or 0 if there is none.
  [[nodiscard]] Duration blocked_for() const noexcept {
    const Duration begun = deliver_call_began_at_;
    return begun == kIdle ? Duration{0} : steady_time() - begun;
  }

 private:
  static constexpr Duration kIdle = Duration::max();

  void set_flag_and_notify(bool& flag) {
    {
      const std::lock_guard lock(mutex_);
      flag = true;
    }
    changed_.notify_one();
  }

  void deliver() {
    do {
      deliver_call_began_at_ = steady_time();
    } while (relay_.deliver(kInterruptLook));
    deliver_call_began_at_ = kIdle;
  }

  void run_thread_loop() {
    for (;;) {
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [this] { return has_work_ || is_ending_; });
      if (!std::exchange(has_work_, false)) return;
      lock.unlock();
      deliver();
    }
  }

  Relay& relay_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool has_work_{false};
  bool is_ending_{false};
  std::atomic<Duration> deliver_call_began_at_{kIdle};
  std::thread thread_;
};

}  // namespace waybill
