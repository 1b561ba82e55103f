#pragma once
// A server counts the requests that it answers, and the events that its store accepts or rejects.

#include <chrono>
#include <memory>
#include <mutex>
#include <optional>

#include "metrics/prometheus.hpp"
#include "server/rate_limited_log.hpp"
#include "waybill/error.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::server {

/// Thread-safe.
class Traffic {
 public:
  explicit Traffic(LogSink log = {});
  void answered(unsigned status) noexcept;
  void count_append_results(std::span<const AppendResult> results) noexcept;
  /// Records and logs that the store has rejected a batch of events.
  void record_append_failure(const StorageError& error);
  /// Returns why the store rejects events although it can be read. That lasts until an event is inserted, but 30
  /// seconds at most, because a server that is not ready may get no more events.
  [[nodiscard]] std::optional<ErrorCode> recent_append_error() const;
  void write(MetricsPage& page) const;

 private:
  Counter responses_by_status_;
  Counter events_by_result_;
  RateLimitedLog log_;
  mutable std::mutex mutex_;
  std::optional<ErrorCode> recent_append_error_;
  std::chrono::steady_clock::time_point append_failed_at_;
};

/// Wraps the store so that each appended event is counted. `traffic` must outlive it.
[[nodiscard]] std::unique_ptr<IEventRepository> count_events(std::unique_ptr<IEventRepository> store, Traffic& traffic);

}  // namespace waybill::server
