#pragma once
// The rules by which the idle workers of a relay are woken. IdleWorkers adds the threads and the store.

#include <cstddef>
#include <cstdint>
#include <optional>

namespace waybill {

/// Decides which idle worker watches the store, and when the others must claim again. Thread-compatible.
///
/// Watching costs the store queries, so only one worker does it, and the others sleep. Two things end their sleep:
/// - a commit that the watcher has seen. It wakes only the workers that are able to claim;
/// - signal_wake_all(), which wakes all. It is for a change that no commit announces, such as a resumed route.
///
/// Both are counted, so that a worker also notices those that came before it began to wait.
class WakeUpTracker {
 public:
  /// One wait of one worker. `wakes_on_commits` says that the worker is able to claim, so that a commit may bring it
  /// work.
  struct WaitingWorker {
    std::size_t worker;
    bool wakes_on_commits;
    std::uint64_t wake_alls_seen;
    std::uint64_t commits_seen;
  };

  /// A worker reads this before it claims, and gives it to begin_wait() afterwards.
  [[nodiscard]] std::uint64_t wake_all_count() const noexcept { return wake_all_count_; }
  [[nodiscard]] WaitingWorker begin_wait(std::size_t worker, bool wakes_on_commits,
                                         std::uint64_t wake_alls_seen) const noexcept {
    return {worker, wakes_on_commits, wake_alls_seen, commit_count_};
  }
  [[nodiscard]] bool is_woken(const WaitingWorker& one) const noexcept {
    return wake_all_count_ != one.wake_alls_seen || (one.wakes_on_commits && commit_count_ != one.commits_seen);
  }

  /// Makes the worker the watcher if there is none, or if it wakes on commits and the watcher does not. Returns whether
  /// it is the watcher now.
  [[nodiscard]] bool try_become_watcher(const WaitingWorker& one) noexcept {
    if (!watcher_ || (one.wakes_on_commits && !watcher_->wakes_on_commits)) watcher_ = one;
    return is_watcher(one);
  }
  [[nodiscard]] bool is_watcher(const WaitingWorker& one) const noexcept { return watcher() == one.worker; }
  [[nodiscard]] std::optional<std::size_t> watcher() const noexcept {
    return watcher_ ? std::optional(watcher_->worker) : std::nullopt;
  }
  /// Returns how often a watcher has left. When it changes, each sleeper must ask is_woken() and try_become_watcher()
  /// again.
  [[nodiscard]] std::uint64_t watcher_changes() const noexcept { return watcher_change_count_; }

  /// Returns true if the worker was the watcher, so that the sleepers must be notified.
  [[nodiscard]] bool end_wait(const WaitingWorker& one, bool saw_commit) noexcept {
    if (!is_watcher(one)) return false;
    watcher_.reset();
    ++watcher_change_count_;
    if (saw_commit) ++commit_count_;
    return true;
  }

  void signal_wake_all() noexcept { ++wake_all_count_; }

 private:
  std::optional<WaitingWorker> watcher_;
  std::uint64_t watcher_change_count_{0};
  std::uint64_t commit_count_{0};
  std::uint64_t wake_all_count_{0};
};

}  // namespace waybill
