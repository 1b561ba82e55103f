#pragma once
// Lets the threads of one relay share its lease on partitions, by which several relays divide a store's events.

#include <algorithm>
#include <atomic>
#include <bit>
#include <mutex>
#include <utility>

#include "runner/relay_worker.hpp"
#include "waybill/partition_lease.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

/// Makes one PartitionLease usable by all threads of a runner. Before each claim, a worker asks which partitions the
/// relay holds. If the last renewal is more than half a lease ago, the answer is none, so a relay that can't reach the
/// store stops using its partitions before another relay can take them.
///
/// Thread-safe, but only one thread may call renew_and_log_errors().
class SharedPartitionLease {
 public:
  /// `gates` has one gate for each route. The partition lease is two thirds of the events' lease, so a dead relay's
  /// partitions are free by the time that its events are.
  SharedPartitionLease(const RunnerOptions& options, std::vector<std::shared_ptr<Gate>> gates,
                       std::function<void()> on_change, LogSink log)
      : lease_length_(options.relay.claim.lease * 2 / 3),
        gates_(std::move(gates)),
        lease_(options.partition_group, options.partition_owner, lease_length_, gates_.size(), steady_time),
        on_change_(std::move(on_change)),
        log_(std::move(log)) {}

  /// Returns the time between two renewals.
  [[nodiscard]] Duration interval() const noexcept {
    return std::min<Duration>(lease_length_ / 8, std::chrono::milliseconds{250});
  }
  [[nodiscard]] Partitions held(std::size_t route) const {
    return steady_time() < partitions_usable_until_.load() ? lease_.held(route) : Partitions{0};
  }

  /// Returns true if the relay holds its whole share and nothing has changed. Throws StorageError.
  bool renew(IEventRepository& store) {
    const std::lock_guard lock(mutex_);
    const std::vector<int> before = held_partition_counts();
    const Duration begun = steady_time();
    std::vector<PartitionLease::Demand> demands;
    const Timestamp now = store.now();
    // The relay wants its share of a route unless it is in trouble there (Gate::may_deliver()), and declares no
    // partition busy. Even in trouble it takes the partitions that nobody wants, if its gate admits a claim now.
    for (const auto& gate : gates_) demands.push_back({gate->may_deliver(now), {0}, gate->next_time(now) <= now});
    const bool whole = lease_.renew_routes(store, demands);
    partitions_usable_until_ = begun + lease_length_ / 2;
    const std::vector<int> after = held_partition_counts();
    if (after == before) return whole;
    const auto [fewest, most] = std::minmax_element(after.begin(), after.end());
    log_(LogLevel::info, "holds " + (*fewest == *most ? "" : std::to_string(*fewest) + " to ") + std::to_string(*most) +
                             " of " + std::to_string(Partitions::kCount) + " partitions");
    on_change_();
    return false;
  }

  /// Calls renew(), and logs and remembers its error. Workers without a partition rarely use the store, so they would
  /// not notice that it fails.
  void renew_and_log_errors(IEventRepository& store) {
    std::string problem;
    try {
      renew(store);
    } catch (const StorageError& error) {
      problem = error.what();
      if (problem != status_.problem()) log_(LogLevel::error, "partitions: " + problem);
    }
    status_.note_step(std::move(problem));
  }
  /// Returns the error of the last renew_and_log_errors(), if it had one.
  [[nodiscard]] std::string problem() const { return status_.problem(); }

  void resign(IEventRepository& store) {
    const std::lock_guard lock(mutex_);
    try {
      lease_.resign(store);
    } catch (const StorageError&) {
      // The lease will run out by itself.
    }
  }

 private:
  /// Returns how many partitions of each route the relay holds.
  [[nodiscard]] std::vector<int> held_partition_counts() const {
    std::vector<int> all;
    for (std::size_t route = 0; route < gates_.size(); ++route) all.push_back(std::popcount(held(route).bits));
    return all;
  }

  Duration lease_length_;
  std::vector<std::shared_ptr<Gate>> gates_;
  PartitionLease lease_;
  std::function<void()> on_change_;
  LogSink log_;
  std::mutex mutex_;
  std::atomic<Duration> partitions_usable_until_{};
  WorkerStatus status_;
};

}  // namespace waybill
