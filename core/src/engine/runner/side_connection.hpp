#pragma once
// One database connection for all of a relay's background work. An application may run a relay in each of its
// processes, so every connection that a relay keeps open counts many times against the server's limit.

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "waybill/store.hpp"

namespace waybill {

/// The connection for the work other than deliveries: the relay's status, maintenance, and questions about health.
/// Workers and their heartbeat never wait for it. Thread-safe, and usable with std::lock_guard.
class SideConnection {
 public:
  /// Throws StorageError.
  explicit SideConnection(Store store) : store_(std::move(store)), connection_(store_.connect()) {}

  /// Runs `work` with the connection locked. One query of maintenance may take minutes, during which the relay must
  /// still renew its entry and answer questions. So after a short wait, `work` gets a temporary connection instead, of
  /// which there is one at a time. Throws StorageError if that can't be opened.
  void use(const std::function<void(IEventRepository&)>& work) {
    if (!try_lock_for(kMaxLockWait)) {
      const std::lock_guard spare(temporary_connection_mutex_);
      return work(*store_.connect());
    }
    const std::lock_guard turn(*this, std::adopt_lock);
    work(*connection_);
  }

  /// The caller holds the lock, or no other thread knows this object yet.
  [[nodiscard]] IEventRepository& get() const noexcept { return *connection_; }
  void lock() {
    while (!try_lock_for(kMaxLockWait)) continue;
  }
  void unlock() {
    const std::lock_guard guard(mutex_);
    is_locked_ = false;
    lock_released_.notify_one();
  }

 private:
  static constexpr Duration kMaxLockWait = std::chrono::seconds{1};

  [[nodiscard]] bool try_lock_for(Duration time) {
    std::unique_lock guard(mutex_);
    return lock_released_.wait_for(guard, time, [this] { return !std::exchange(is_locked_, true); });
  }

  const Store store_;
  const std::unique_ptr<IEventRepository> connection_;
  std::mutex temporary_connection_mutex_;
  std::mutex mutex_;
  std::condition_variable lock_released_;
  bool is_locked_{false};
};

}  // namespace waybill
