#pragma once
// Stores for requests, which come on many threads.

#include <functional>
#include <memory>
#include <mutex>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Keeps what one request opened for the next. Thread-safe.
class StorePool {
 public:
  using OpenRepository = std::function<std::unique_ptr<IEventRepository>()>;
  explicit StorePool(OpenRepository open) : open_(std::move(open)) {}

  /// work(IEventRepository&). A store whose work threw is closed: it may be broken.
  template <class Work>
  auto use(Work work) {
    std::unique_ptr<IEventRepository> store = take();
    auto result = work(*store);
    give_back(std::move(store));
    return result;
  }

 private:
  static constexpr std::size_t kMostIdle = 8;

  [[nodiscard]] std::unique_ptr<IEventRepository> take() {
    {
      const std::lock_guard lock(mutex_);
      if (!idle_.empty()) {
        auto store = std::move(idle_.back());
        idle_.pop_back();
        return store;
      }
    }
    return open_();
  }
  void give_back(std::unique_ptr<IEventRepository> store) {
    const std::lock_guard lock(mutex_);
    if (idle_.size() < kMostIdle) idle_.push_back(std::move(store));
  }

  OpenRepository open_;
  std::mutex mutex_;
  std::vector<std::unique_ptr<IEventRepository>> idle_;
};

}  // namespace waybill::server
