#pragma once
// Queues spans for the thread that sends them.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "otlp/collector.hpp"
#include "otlp/messages.hpp"
#include "otlp/settings.hpp"
#include "relay/observer.hpp"

namespace waybill::otlp {

/// Sends spans and metrics between start() and stop(). Thread-safe but for those two. No lock is held while a message
/// is written or sent, so a collector can delay nothing but stop().
class Exporter {
 public:
  Exporter(Settings settings, LogSink log);

  [[nodiscard]] const Settings& settings() const noexcept { return settings_; }
  /// Returns how many spans the queue would take now, so that no more need to be made.
  [[nodiscard]] std::size_t free_queue_capacity() const;
  /// Queues the spans that fit and counts the rest as dropped. `sampled` includes those that were not even made.
  void add(std::vector<Span> spans, std::size_t sampled);

  void start(cli::Observer::WriteMetrics write);
  /// Sends what is left, for Settings::shutdown_flush_timeout at most.
  void stop();

 private:
  using Clock = std::chrono::steady_clock;

  void run();
  void send_until_stopped();
  /// Waits until then, or until a batch is full. Returns false after stop().
  bool wait_until(Clock::time_point time);
  /// Sends one batch and returns when the next is due.
  Clock::time_point send_spans();
  void send_metrics();
  [[nodiscard]] std::size_t unsent_span_count() const;
  [[nodiscard]] bool is_past_stop_deadline() const;
  void log_dropped_spans();

  const Settings settings_;
  const LogSink log_;
  const std::size_t spans_per_request_;
  const Timestamp start_time_{SystemClock{}.now()};

  mutable std::mutex mutex_;
  std::condition_variable batch_ready_or_stop_;
  std::deque<Span> queue_;
  std::optional<Clock::time_point> stop_deadline_;  ///< The deadline is set by stop().
  std::atomic<std::uint64_t> dropped_spans_{0};

  // Only the sending thread uses the following.
  std::optional<CollectorClient> trace_collector_;
  std::optional<CollectorClient> metric_collector_;
  cli::Observer::WriteMetrics write_metrics_;
  std::string pending_request_body_;
  std::size_t spans_in_request_{0};  ///< So many spans belong to a request that is to be sent again.
  Duration backoff_{0};
  std::uint64_t logged_dropped_spans_{0};  ///< So many dropped spans have been logged.
  std::thread thread_;
};

}  // namespace waybill::otlp
