#pragma once
// Shows a progress line in the terminal while `waybill relay --drain` delivers the backlog.

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>

#include "core/internal/periodic_task.hpp"
#include "session.hpp"

namespace waybill::cli {

/// While it lives, it redraws one line on standard error every second.
class DrainProgress {
 public:
  /// Whether such a line can be shown: to a terminal, for one store, and not between other lines that scroll by.
  [[nodiscard]] static bool can_be_shown(const Session& session, const ServiceOptions& options);
  /// Returns a log that takes the line away before it writes.
  [[nodiscard]] static LogSink log_that_clears_progress(LogSink log);

  DrainProgress(const RelayService& service, const Session& store);
  ~DrainProgress();
  DrainProgress(const DrainProgress&) = delete;
  DrainProgress& operator=(const DrainProgress&) = delete;

 private:
  void show(const StepResult& total, const Session& store) noexcept;

  std::chrono::steady_clock::time_point started_at_{std::chrono::steady_clock::now()};
  std::unique_ptr<IEventRepository> connection_;
  std::optional<std::uint64_t> expected_total_;  ///< The events that were done or left at the last count.
  ThrottledTask backlog_count_task_{Pacing{100, std::chrono::seconds{5}, std::chrono::minutes{10}}};
  PeriodicTask redraw_task_;
};

}  // namespace waybill::cli
