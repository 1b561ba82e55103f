#pragma once
// A service may run one relay in each of its processes, so each connection that a relay keeps counts many times.

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "waybill/store.hpp"

namespace waybill {

/// The connection for the work beside deliveries: the relay's status, maintenance, and questions about health. Workers
/// and their heartbeat never wait for it. Thread-safe.
class SideConnection {
 public:
  /// Throws StorageError.
  explicit SideConnection(Store store) : store_(std::move(store)), connection_(store_.connect()) {}

  /// Runs `work` in its turn. One search of maintenance may take minutes, in which the relay must still renew its
  /// entry and answer, so after a wait the work gets a spare connection, of which there is one at a time. Throws
  /// StorageError if that can't be opened.
  void use(const std::function<void(IEventRepository&)>& work) {
    if (!try_lock_for(kPatience)) {
      const std::lock_guard spare(spare_);
      return work(*store_.connect());
    }
    const std::lock_guard turn(*this, std::adopt_lock);
    work(*connection_);
  }

  /// The caller holds the lock, or no other thread knows this object yet.
  [[nodiscard]] IEventRepository& get() const noexcept { return *connection_; }
  void lock() {
    while (!try_lock_for(kPatience)) continue;
  }
  void unlock() {
    const std::lock_guard guard(mutex_);
    is_taken_ = false;
    freed_.notify_one();
  }

 private:
  static constexpr Duration kPatience = std::chrono::seconds{1};

  [[nodiscard]] bool try_lock_for(Duration time) {
    std::unique_lock guard(mutex_);
    return freed_.wait_for(guard, time, [this] { return !std::exchange(is_taken_, true); });
  }

  const Store store_;
  const std::unique_ptr<IEventRepository> connection_;
  std::mutex spare_;
  std::mutex mutex_;
  std::condition_variable freed_;
  bool is_taken_{false};
};

}  // namespace waybill
