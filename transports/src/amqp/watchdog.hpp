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
  SocketWatchdog(int socket, Duration limit) : socket_(socket), limit_(limit) {}
  ~SocketWatchdog() {
    {
      const std::lock_guard lock(mutex_);
      leaving_ = true;
    }
    changed_.notify_one();
    thread_.join();
  }
  SocketWatchdog(const SocketWatchdog&) = delete;
  SocketWatchdog& operator=(const SocketWatchdog&) = delete;

  /// `call` must not throw.
  template <class Call>
  int watch(const Call& call) {
    set(Countdown{limit_});
    const int status = call();
    set(std::nullopt);
    return status;
  }

 private:
  void set(std::optional<Countdown> time) {
    const std::lock_guard lock(mutex_);
    call_ = time;
    if (!std::exchange(busy_, true)) changed_.notify_one();
  }

  void guard() {
    std::unique_lock lock(mutex_);
    while (!leaving_) {
      if (call_ && call_->over()) {
        ::shutdown(socket_, SHUT_RDWR);
        return;
      }
      changed_.wait_for(lock, call_ ? call_->left() : limit_);
      busy_ = call_.has_value();
      changed_.wait(lock, [&] { return busy_ || leaving_; });
    }
  }

  int socket_;
  Duration limit_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<Countdown> call_;
  bool busy_{true};  ///< While it is set the thread wakes by itself, so calls need not notify it.
  bool leaving_{false};
  std::thread thread_{detail::start_thread([this] { guard(); })};
};

}  // namespace waybill::brokers
