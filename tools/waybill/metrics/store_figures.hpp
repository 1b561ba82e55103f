#pragma once
// A cache of a store's statistics ("figures"). Counting the events of a large store takes long, so StoreFigures does it
// in the background, and metrics and the dashboard answer at once from the last result.

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/periodic_task.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/source_notes.hpp"
#include "metrics/prometheus.hpp"
#include "metrics/timeline.hpp"
#include "waybill/detail/idle_pace.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/route_state.hpp"
#include "waybill/verdict.hpp"

namespace waybill::server {

/// The result of one count, which may take long in a large store. Its findings are renewed once a minute.
struct Figures : HealthFacts {
  std::vector<SourceLosses> losses{};
  std::vector<RouteState> routes{};
  std::optional<std::vector<ListedRelay>> relays{};  ///< The list is not set for an account that may read only events.
};

/// Describes the file of an SQLite store.
struct SqliteFileInfo {
  std::string path;                            ///< The path is empty for other stores.
  std::uint64_t max_events{0};                 ///< 0 means no limit.
  std::uint64_t max_bytes{0};                  ///< 0 means no limit.
  std::uint64_t (*get_sync_count)(){nullptr};  ///< Returns how many syncs this process has asked for.
};

/// Counts periodically on a thread and a connection of its own, and spends about 1% of the time on that. Between
/// rare counts it renews the state of subscriptions. Reading the result does not touch the store. Thread-safe.
class StoreFigures {
 public:
  using OpenRepository = std::function<std::unique_ptr<IEventRepository>()>;
  /// Says whether the figures are saved in the store once a minute. The next process can then answer before its first
  /// count, which takes long in a large store, and continues the timeline.
  enum class Memory { none, store };
  /// Is called whenever the figures are saved, to save more. It may throw StorageError.
  using OnFiguresSaved = std::function<void(IEventRepository&, const Figures&)>;
  /// Returns the status of the relay in this process. While that relay is idle and polls less often, the store is
  /// counted less often too, unless somebody calls latest().
  using GetServiceStatus = std::function<StoreStatus()>;
  StoreFigures(OpenRepository open, SqliteFileInfo file, LogSink log, Memory memory = Memory::none,
               OnFiguresSaved keep = {}, std::vector<std::string> expected_sources = {}, GetServiceStatus own = {});

  [[nodiscard]] const SqliteFileInfo& file() const noexcept { return file_; }
  [[nodiscard]] const std::vector<std::string>& expected_sources() const noexcept { return expected_sources_; }
  [[nodiscard]] StoreStatus service_status() const {
    return get_service_status_ ? get_service_status_() : StoreStatus{};
  }

  /// Waits up to `patience` for the first count, and returns nullptr if there is none by then. If counts have slowed
  /// down, it waits a moment for a new one.
  [[nodiscard]] std::shared_ptr<const Figures> latest(Duration patience = Duration{0}) const;
  /// Returns what has happened in each of the last `count` periods. See `ActivityTimeline`.
  [[nodiscard]] std::vector<Activity> activity(std::chrono::minutes step, std::size_t count) const;
  /// Returns why the last count failed, or an empty text if it succeeded.
  [[nodiscard]] std::string problem() const;
  /// Judges facts that rest on the last count. While counts fail, the level is unknown.
  [[nodiscard]] HealthVerdict judge(const HealthFacts& facts) const;
  /// Writes all metrics of the store. `own` is the service that this process runs on it, if any.
  void write(MetricsPage& page, const StoreStatus& own = {}) const;

 private:
  [[nodiscard]] bool should_postpone_count();
  [[nodiscard]] std::shared_ptr<const Figures> cached_figures() const;
  [[nodiscard]] Duration refresh_and_schedule();
  void refresh(bool counts_anew) noexcept;
  void publish(std::shared_ptr<const Figures> figures);
  void load_saved_figures();
  void save_figures_if_due();
  void write_sqlite_file_metrics(MetricsPage& page) const;

  const OpenRepository open_store_;
  const SqliteFileInfo file_;
  const LogSink log_;
  const std::vector<std::string> expected_sources_;
  const GetServiceStatus get_service_status_;
  // These belong to the thread that counts.
  Memory persistence_;
  OnFiguresSaved on_figures_saved_;
  std::unique_ptr<IEventRepository> store_;
  Timestamp last_saved_at_{};
  TypicalCost typical_count_time_;
  /// The last refresh, whether a full count or not, began at this steady time.
  Duration counted_at_{0};
  Duration next_count_at_{0};  ///< The next count is due at this steady time.
  std::vector<Finding> findings_;
  std::chrono::steady_clock::time_point next_findings_at_{};

  mutable std::mutex mutex_;
  mutable std::condition_variable count_finished_;
  std::shared_ptr<const Figures> latest_;
  ActivityTimeline timeline_;
  std::string last_count_error_;
  bool is_count_postponed_{false};          ///< A count is overdue, because the relay is idle.
  mutable bool is_count_requested_{false};  ///< Somebody has asked for latest() since the last count.
  PeriodicTask counting_task_;              ///< The task comes last, so that it ends first.
};

/// Returns the pause after a count of so many rows: a hundred times as long as it took, and 10 minutes at most. A count
/// of under a second may be slow only because the server is far or busy, so with few rows its pause is at most 10
/// seconds.
[[nodiscard]] Duration pause_after_count(Duration took, std::uint64_t rows = 0);

/// Writes this process's memory, open files, processor time and written bytes, under Prometheus' usual names.
void write_process_metrics(MetricsPage& page);

}  // namespace waybill::server
