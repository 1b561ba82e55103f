#pragma once
// A timeout for the client libraries whose writes block: those of RabbitMQ and NATS. A broker that is short of memory
// or disk stops reading, so a write could block for ever. But on a slow link, it may rightly block for minutes.

#include <sys/socket.h>

#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "core/internal/threads.hpp"
#include "waybill/detail/silence_timer.hpp"

namespace waybill::brokers {

/// Shuts a socket down when a call on it has made no progress for too long. Thread-compatible; its thread sleeps while
/// there are no calls.
class SocketWatchdog {
 public:
  /// The calls that are made while it lives are watched.
  class Watch {
   public:
    explicit Watch(SocketWatchdog& watchdog) : watchdog_(watchdog) {
      watchdog_.set_timer(detail::SilenceTimer(watchdog_.limit_));
    }
    ~Watch() { watchdog_.set_timer(std::nullopt); }
    Watch(const Watch&) = delete;
    Watch& operator=(const Watch&) = delete;

   private:
    SocketWatchdog& watchdog_;
  };

  SocketWatchdog(int socket, Duration limit) : socket_(socket), limit_(limit) {}
  ~SocketWatchdog() {
    {
      const std::lock_guard lock(mutex_);
      is_stopping_ = true;
    }
    changed_.notify_one();
    thread_.join();
  }
  SocketWatchdog(const SocketWatchdog&) = delete;
  SocketWatchdog& operator=(const SocketWatchdog&) = delete;

 private:
  void set_timer(std::optional<detail::SilenceTimer> timer) {
    const std::lock_guard lock(mutex_);
    timer_ = std::move(timer);
    if (timer_ && !std::exchange(is_awake_, true)) changed_.notify_one();
  }

  void run_timer_thread() {
    std::unique_lock lock(mutex_);
    while (!is_stopping_) {
      if (timer_ && timer_->is_look_due()) {
        timer_->look(detail::SendQueue{}.add(socket_));
        if (steady_time() >= timer_->deadline()) {
          ::shutdown(socket_, SHUT_RDWR);
          return;
        }
      }
      changed_.wait_for(lock, timer_ ? timer_->next_look_at() - steady_time() : limit_ / 8);
      is_awake_ = timer_.has_value();
      changed_.wait(lock, [&] { return is_awake_ || is_stopping_; });
    }
  }

  int socket_;
  Duration limit_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<detail::SilenceTimer> timer_;
  bool is_awake_{true};  ///< While it is set the thread wakes by itself, so calls need not notify it.
  bool is_stopping_{false};
  std::thread thread_{detail::start_thread([this] { run_timer_thread(); })};
};

}  // namespace waybill::brokers
