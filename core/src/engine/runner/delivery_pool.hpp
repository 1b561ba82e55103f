#pragma once
// The threads on which a worker delivers, while its own thread claims events and records outcomes.

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "core/internal/threads.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// A thread pool for the deliveries that a worker's steps hand out. It starts a thread only when all others are busy,
/// so idle destinations cost none. Thread-confined, except for running().
class DeliveryPool {
 public:
  using Delivery = std::function<void()>;

  /// `on_end` may be empty, and is called after each delivery, on its thread.
  explicit DeliveryPool(std::size_t most_threads, std::function<void()> on_end = {})
      : max_threads_(most_threads), on_delivery_end_(std::move(on_end)) {}
  ~DeliveryPool() { end(); }
  DeliveryPool(const DeliveryPool&) = delete;
  DeliveryPool& operator=(const DeliveryPool&) = delete;

  /// Returns how many deliveries run or wait for a thread.
  [[nodiscard]] std::size_t running() const {
    const std::lock_guard lock(mutex_);
    return unfinished_deliveries_;
  }

  /// If it has no thread and the system has none to spare, the deliveries run within this call.
  void add(std::vector<Delivery> deliveries) {
    std::unique_lock lock(mutex_);
    ++last_batch_number_;
    unfinished_in_last_batch_ = deliveries.size();
    unfinished_deliveries_ += deliveries.size();
    for (Delivery& delivery : deliveries) {
      queued_deliveries_.emplace_back(std::move(delivery), last_batch_number_);
      work_available_.notify_one();
    }
    try {
      while (threads_.size() < std::min(unfinished_deliveries_, max_threads_))
        threads_.push_back(detail::start_thread([this] { run_thread_loop(); }));
    } catch (const std::system_error&) {
      while (threads_.empty() && !queued_deliveries_.empty()) run_next(lock);
    }
  }

  /// Waits up to `longest` for the deliveries of the last add().
  void wait_for_last_batch(Duration longest) {
    std::unique_lock lock(mutex_);
    last_batch_finished_.wait_for(lock, longest, [this] { return unfinished_in_last_batch_ == 0; });
  }

  /// Waits for all deliveries, and ends the threads.
  void end() {
    {
      const std::lock_guard lock(mutex_);
      is_ending_ = true;
    }
    work_available_.notify_all();
    for (std::thread& thread : std::exchange(threads_, {})) thread.join();
    is_ending_ = false;
  }

 private:
  void run_thread_loop() {
    for (std::unique_lock lock(mutex_);; run_next(lock)) {
      work_available_.wait(lock, [this] { return is_ending_ || !queued_deliveries_.empty(); });
      if (queued_deliveries_.empty()) return;
    }
  }

  void run_next(std::unique_lock<std::mutex>& lock) {
    auto [delivery, call] = std::move(queued_deliveries_.front());
    queued_deliveries_.pop_front();
    lock.unlock();
    std::exchange(delivery, nullptr)();
    lock.lock();
    --unfinished_deliveries_;
    if (call == last_batch_number_ && --unfinished_in_last_batch_ == 0) last_batch_finished_.notify_all();
    lock.unlock();
    if (on_delivery_end_) on_delivery_end_();
    lock.lock();
  }

  std::size_t max_threads_;
  std::function<void()> on_delivery_end_;
  mutable std::mutex mutex_;
  std::condition_variable work_available_;
  std::condition_variable last_batch_finished_;
  /// Each has the number of the add() that gave it.
  std::deque<std::pair<Delivery, std::uint64_t>> queued_deliveries_;
  std::uint64_t last_batch_number_{0};
  std::size_t unfinished_in_last_batch_{0};  ///< The unfinished deliveries of the last add().
  std::size_t unfinished_deliveries_{0};
  bool is_ending_{false};
  std::vector<std::thread> threads_;
};

}  // namespace waybill
