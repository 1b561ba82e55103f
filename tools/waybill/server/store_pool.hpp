#pragma once
// A pool of store connections for the HTTP server, whose requests run on many threads.

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Keeps what one request opened for the next, and has at most kMaxOpenConnections stores open, so that a burst of
/// requests can't use up the connections of the application's database. Thread-safe.
class StorePool {
 public:
  static constexpr std::size_t kMaxOpenConnections = 16;

  using StoreOpener = std::function<std::unique_ptr<IEventRepository>()>;
  explicit StorePool(StoreOpener open) : open_store_(std::move(open)) {}

  /// Calls `work(IEventRepository&)` with a connection. If `work` throws, the connection is closed, since it may be
  /// broken. Throws StorageError `busy` if all connections stay in use for long.
  template <class Work>
  auto use(Work work) {
    const UsePermit place(*this);
    std::unique_ptr<IEventRepository> store = acquire_connection();
    auto result = work(*store);
    release_connection(std::move(store));
    return result;
  }

 private:
  static constexpr std::size_t kMaxIdleConnections = 8;
  static constexpr std::chrono::seconds kAcquireTimeout{30};

  /// The right to have one store in use. A store is opened only while none is idle, so this bounds them all.
  class UsePermit {
   public:
    explicit UsePermit(StorePool& pool) : pool_(pool) {
      std::unique_lock lock(pool_.mutex_);
      if (!pool_.permit_released_.wait_for(lock, kAcquireTimeout,
                                           [this] { return pool_.connections_in_use_ < kMaxOpenConnections; }))
        throw StorageError(ErrorCode::busy, "other requests keep all connections to the store busy; try again");
      ++pool_.connections_in_use_;
    }
    ~UsePermit() {
      const std::lock_guard lock(pool_.mutex_);
      --pool_.connections_in_use_;
      pool_.permit_released_.notify_one();
    }
    UsePermit(const UsePermit&) = delete;
    UsePermit& operator=(const UsePermit&) = delete;

   private:
    StorePool& pool_;
  };

  [[nodiscard]] std::unique_ptr<IEventRepository> acquire_connection() {
    {
      const std::lock_guard lock(mutex_);
      if (!idle_.empty()) {
        auto store = std::move(idle_.back());
        idle_.pop_back();
        return store;
      }
    }
    return open_store_();
  }
  void release_connection(std::unique_ptr<IEventRepository> store) {
    const std::lock_guard lock(mutex_);
    if (idle_.size() < kMaxIdleConnections) idle_.push_back(std::move(store));
  }

  StoreOpener open_store_;
  std::mutex mutex_;
  std::condition_variable permit_released_;
  std::size_t connections_in_use_{0};
  std::vector<std::unique_ptr<IEventRepository>> idle_;
};

}  // namespace waybill::server
