#pragma once
// A timeout for writes to RabbitMQ. librabbitmq writes without a time limit, and a broker that is short of memory or
// disk stops reading, so a write could otherwise block for ever.

#include <sys/socket.h>

#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "broker/client_support.hpp"
#include "waybill/detail/threads.hpp"

namespace waybill::brokers {

/// Shuts a socket down when a call on it takes too long. Thread-compatible; its thread sleeps while there are no calls.
class SocketWatchdog {
 public:
  SocketWatchdog(int socket, Duration limit) : socket_(socket), call_timeout_(limit) {}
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

  /// `call` must not throw.
  template <class Call>
  int call_with_timeout(const Call& call) {
    set_call_deadline(Countdown{call_timeout_});
    const int status = call();
    set_call_deadline(std::nullopt);
    return status;
  }

 private:
  void set_call_deadline(std::optional<Countdown> time) {
    const std::lock_guard lock(mutex_);
    call_deadline_ = time;
    if (!std::exchange(is_timer_running_, true)) changed_.notify_one();
  }

  void run_timer_thread() {
    std::unique_lock lock(mutex_);
    while (!is_stopping_) {
      if (call_deadline_ && call_deadline_->has_expired()) {
        ::shutdown(socket_, SHUT_RDWR);
        return;
      }
      changed_.wait_for(lock, call_deadline_ ? call_deadline_->left() : call_timeout_);
      is_timer_running_ = call_deadline_.has_value();
      changed_.wait(lock, [&] { return is_timer_running_ || is_stopping_; });
    }
  }

  int socket_;
  Duration call_timeout_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<Countdown> call_deadline_;
  bool is_timer_running_{true};  ///< While it is set the thread wakes by itself, so calls need not notify it.
  bool is_stopping_{false};
  std::thread thread_{detail::start_thread([this] { run_timer_thread(); })};
};

}  // namespace waybill::brokers
