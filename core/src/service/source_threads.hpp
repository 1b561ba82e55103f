#pragma once
// The sources of one store, each on a thread of its own.

#include <atomic>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "service/store_plan.hpp"

namespace waybill {

/// Runs each source of a store on a thread of its own, and keeps the first error that ends one. Only one thread may
/// call start(), wait() and finish(); the other methods are thread-safe.
class SourceThreads {
 public:
  /// Opens the sources, and throws what that throws.
  SourceThreads(const StorePlan& plan, bool drain);
  ~SourceThreads();
  SourceThreads(const SourceThreads&) = delete;
  SourceThreads& operator=(const SourceThreads&) = delete;

  /// `on_error` is called when an exception has ended a source.
  void start(const std::function<void()>& on_error);
  void stop() noexcept;
  /// Waits until all have ended. Returns the first exception that ended one, if any did.
  std::exception_ptr wait();
  /// Call it after wait(), when the deliveries have ended too.
  void finish() noexcept;
  [[nodiscard]] bool is_any_running() const noexcept { return running_sources_ > 0; }
  [[nodiscard]] std::vector<SourceStatus> status() const;
  /// Returns RelayOptions::may_deliver, which must not be called after the end of this object.
  [[nodiscard]] std::function<bool()> may_deliver() const;

 private:
  [[nodiscard]] bool is_failure(const std::exception_ptr& error) const;

  LogSink log_;
  bool is_drain_;
  std::atomic<bool> is_stopped_{false};
  std::atomic<std::size_t> running_sources_{0};
  std::vector<std::unique_ptr<IEventSource>> sources_;
  std::vector<std::thread> threads_;
  std::mutex mutex_;
  std::exception_ptr first_error_;
};

}  // namespace waybill
