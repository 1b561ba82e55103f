#pragma once
// What a store holds, for pages that are asked for often.

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "metrics/prometheus.hpp"
#include "metrics/timeline.hpp"
#include "waybill/detail/periodic_task.hpp"
#include "waybill/detail/source_notes.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/subscription.hpp"

namespace waybill::server {

/// Counted at one time; it may take long in a large store.
struct Figures {
  Timestamp time{};
  Stats stats{};
  Backlog backlog{};
  std::vector<ChannelBacklog> by_channel{};
  std::vector<SubscriptionStats> subscriptions{};
  std::vector<Finding> findings{};  ///< about the table's writers; looked for less often than the rest is counted
  std::vector<SourceLosses> losses{};
};

/// An SQLite store's.
struct StoreFile {
  std::string path;                   ///< empty: it is another store
  std::uint64_t max_events{0};        ///< 0: no bound
  std::uint64_t max_bytes{0};         ///< 0: no bound
  std::uint64_t (*syncs)(){nullptr};  ///< how many this process has asked for
};

/// Counts now and then, for a hundredth of the time at most, on a thread and a connection of its own; what it says
/// costs nothing. Thread-safe.
class StoreFigures {
 public:
  using OpenRepository = std::function<std::unique_ptr<IEventRepository>()>;
  /// Whether the store keeps the last figures, by the minute, for the next process: it has an answer before its first
  /// count, which takes long in a large store, and its minutes and hours go on.
  enum class Memory { none, store };
  /// Keeps more of the figures in the store, each time that they are kept. May throw StorageError.
  using Keep = std::function<void(IEventRepository&, const Figures&)>;
  StoreFigures(OpenRepository open, StoreFile file, LogSink log, Memory memory = Memory::none, Keep keep = {});

  [[nodiscard]] const StoreFile& file() const noexcept { return file_; }

  /// Waits so long for the first count; nullptr when there is none.
  [[nodiscard]] std::shared_ptr<const Figures> latest(Duration patience = Duration{0}) const;
  /// What has happened in each of the last `count` minutes, hours, …: see Timeline.
  [[nodiscard]] std::vector<Activity> activity(std::chrono::minutes step, std::size_t count) const;
  /// Why the last count failed; empty: it did not.
  [[nodiscard]] std::string problem() const;
  void write(MetricsPage& page) const;

 private:
  void look() noexcept;
  void publish(std::shared_ptr<const Figures> figures);
  void recall();
  void remember();
  void write_file(MetricsPage& page) const;

  const OpenRepository open_;
  const StoreFile file_;
  const LogSink log_;
  // These belong to the thread that counts.
  Memory memory_;
  Keep keep_;
  std::unique_ptr<IEventRepository> store_;
  Timestamp remembered_{};
  std::vector<Finding> findings_;
  std::chrono::steady_clock::time_point find_again_{};

  mutable std::mutex mutex_;
  mutable std::condition_variable counted_;
  std::shared_ptr<const Figures> latest_;
  Timeline timeline_;
  std::string problem_;
  PeriodicTask counting_;  ///< It comes last, so that it ends first.
};

/// Returns the pause after a count that took so long: a hundred times as long, so that counting takes a small share of
/// the store's time. After less than a second, which any count may take on a busy machine, it is 10 seconds at most.
[[nodiscard]] Duration pause_after_count(Duration took);

/// Memory, open files, processor time, bytes written: of this process, by Prometheus' own names.
void write_process(MetricsPage& page);

}  // namespace waybill::server
