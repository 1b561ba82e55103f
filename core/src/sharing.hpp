#pragma once

#include <algorithm>
#include <atomic>
#include <bit>
#include <mutex>
#include <utility>

#include "running.hpp"
#include "waybill/owner.hpp"
#include "waybill/partition_lease.hpp"

namespace waybill {

/// Shares a runner's PartitionLease among its threads. Thread-safe, but only one thread may call keep().
class Sharing {
 public:
  /// The partition lease is shorter than the events' `lease`, so a dead relay's partitions are taken over within that.
  Sharing(std::string_view group, Duration lease, std::function<void()> on_change, LogSink log)
      : length_(lease * 2 / 3),
        lease_(group, unique_owner(), length_),
        on_change_(std::move(on_change)),
        log_(std::move(log)) {}

  /// Returns the time between two renewals.
  [[nodiscard]] Duration interval() const noexcept {
    return std::min<Duration>(length_ / 8, std::chrono::milliseconds{250});
  }
  [[nodiscard]] Partitions held() const { return steady_time() < good_until_.load() ? lease_.held() : Partitions{0}; }

  /// Returns true if the relay holds its whole share and nothing has changed. Throws StorageError.
  bool renew(IEventRepository& store) {
    const std::lock_guard lock(mutex_);
    const Partitions before = held();
    const Duration begun = steady_time();
    const bool whole = lease_.renew(store);
    good_until_ = begun + length_ / 2;
    const Partitions after = held();
    if (after == before) return whole;
    if (log_)
      log_(LogLevel::info, "holds " + std::to_string(std::popcount(after.bits)) + " of " +
                               std::to_string(Partitions::kCount) + " partitions");
    on_change_();
    return false;
  }

  /// Renews and logs errors. Workers without a partition rarely use the store, so they would not notice its failure.
  void keep(IEventRepository& store) {
    try {
      renew(store);
      problem_.clear();
    } catch (const StorageError& error) {
      if (std::exchange(problem_, error.what()) != error.what() && log_)
        log_(LogLevel::error, "partitions: " + problem_);
    }
  }

  void resign(IEventRepository& store) {
    const std::lock_guard lock(mutex_);
    try {
      lease_.resign(store);
    } catch (const StorageError&) {
      // The lease will run out by itself.
    }
  }

 private:
  Duration length_;
  PartitionLease lease_;
  std::function<void()> on_change_;
  LogSink log_;
  std::mutex mutex_;
  std::atomic<Duration> good_until_{};
  std::string problem_;
};

}  // namespace waybill
