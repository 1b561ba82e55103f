// The background thread that exports spans and metrics to OpenTelemetry. Its queue is bounded, and spans that don't fit
// are dropped, so a slow collector never delays a delivery.

#include "otlp/exporter.hpp"

#include <pthread.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/internal/threads.hpp"
#include "metrics/store_figures.hpp"

namespace waybill::otlp {

Exporter::Exporter(Settings settings, LogSink log)
    : settings_(std::move(settings)),
      log_(std::move(log)),
      spans_per_request_(std::min<std::size_t>(512, settings_.max_queued_spans)) {
  const auto should_abort = [this] { return is_past_stop_deadline(); };
  if (settings_.traces) trace_collector_.emplace(*settings_.traces, settings_.timeout, should_abort, log_);
  if (settings_.metrics) metric_collector_.emplace(*settings_.metrics, settings_.timeout, should_abort, log_);
}

std::size_t Exporter::free_queue_capacity() const {
  const std::lock_guard lock(mutex_);
  return settings_.max_queued_spans - queue_.size();
}

// Queues the spans that fit. `sampled` also counts the spans that the caller has not made because the queue had no
// room, so that they count as dropped too.
void Exporter::add(std::vector<Span> spans, std::size_t sampled) {
  const std::lock_guard lock(mutex_);
  const std::size_t before = queue_.size();
  spans.resize(std::min(spans.size(), settings_.max_queued_spans - before));
  std::move(spans.begin(), spans.end(), std::back_inserter(queue_));
  dropped_spans_ += sampled - spans.size();
  if (before < spans_per_request_ && queue_.size() >= spans_per_request_) batch_ready_or_stop_.notify_one();
}

void Exporter::start(cli::Observer::WriteMetrics write) {
  write_metrics_ = std::move(write);
  thread_ = detail::start_thread([this] { run(); });
}

void Exporter::stop() {
  {
    const std::lock_guard lock(mutex_);
    stop_deadline_ = Clock::now() + settings_.shutdown_flush_timeout;
  }
  batch_ready_or_stop_.notify_one();
  thread_.join();
}

void Exporter::run() {
  try {
    send_until_stopped();
    // After stop(), flush the queue until the deadline, but give up at the first request that would need a retry.
    while (unsent_span_count() > 0 && !is_past_stop_deadline()) {
      send_spans();
      if (spans_in_request_ > 0) break;
    }
    dropped_spans_ += unsent_span_count();
    if (!is_past_stop_deadline()) send_metrics();
    log_dropped_spans();
  } catch (const std::exception& error) {
    log_(LogLevel::error, std::string{"OpenTelemetry: nothing more is exported: "} + error.what());
  }
}

void Exporter::send_until_stopped() {
  Clock::time_point spans_due = Clock::now() + settings_.span_batch_delay;
  Clock::time_point metrics_due = Clock::now() + settings_.metric_interval;
  while (wait_until(std::min(spans_due, metrics_due))) {
    if (spans_in_request_ == 0 || Clock::now() >= spans_due) spans_due = send_spans();
    if (Clock::now() < metrics_due) continue;
    send_metrics();
    log_dropped_spans();
    metrics_due = Clock::now() + settings_.metric_interval;
  }
}

bool Exporter::wait_until(Clock::time_point time) {
  std::unique_lock lock(mutex_);
  batch_ready_or_stop_.wait_until(
      lock, time, [this] { return stop_deadline_ || (spans_in_request_ == 0 && queue_.size() >= spans_per_request_); });
  return !stop_deadline_;
}

// Sends one batch, and returns when the next is due. After a failure that allows a retry, the request stays in
// `pending_request_body_` and `spans_in_request_` stays above 0. The same request is then sent again, after a backoff.
Exporter::Clock::time_point Exporter::send_spans() {
  if (!trace_collector_ || unsent_span_count() == 0) return Clock::now() + settings_.span_batch_delay;
  if (spans_in_request_ == 0) {
    std::vector<Span> spans;
    spans.reserve(spans_per_request_);
    std::unique_lock lock(mutex_);
    for (; !queue_.empty() && spans.size() < spans_per_request_; queue_.pop_front())
      spans.push_back(std::move(queue_.front()));
    lock.unlock();
    pending_request_body_ = traces_message(settings_.resource, spans);
    spans_in_request_ = spans.size();
    backoff_ = Duration{0};
  }
  const PostResult reply = trace_collector_->post(pending_request_body_);
  if (reply.retry_after) {
    backoff_ = std::clamp<Duration>(2 * backoff_, std::chrono::milliseconds{250}, std::chrono::seconds{30});
    return Clock::now() + std::max(backoff_, *reply.retry_after);
  }
  if (!reply.is_accepted) dropped_spans_ += spans_in_request_;
  spans_in_request_ = 0;
  return Clock::now() + settings_.span_batch_delay;
}

// Metrics are not sent again, because they are cumulative and the next export covers them.
void Exporter::send_metrics() {
  if (!metric_collector_ || !write_metrics_) return;
  server::MetricsPage page;
  write_metrics_(page);
  server::write_process_metrics(page);
  page.metric("waybill_spans_dropped_total", server::MetricsPage::Type::counter,
              "Spans that found the queue full, or whose request the collector refused.")
      .sample(static_cast<double>(dropped_spans_));
  metric_collector_->post(metrics_message(settings_.resource, page, {start_time_, SystemClock{}.now()}));
}

std::size_t Exporter::unsent_span_count() const {
  const std::lock_guard lock(mutex_);
  return spans_in_request_ + queue_.size();
}

bool Exporter::is_past_stop_deadline() const {
  const std::lock_guard lock(mutex_);
  return stop_deadline_ && Clock::now() >= *stop_deadline_;
}

void Exporter::log_dropped_spans() {
  const std::uint64_t more = dropped_spans_ - logged_dropped_spans_;
  logged_dropped_spans_ += more;
  if (more > 0)
    log_(LogLevel::warning, "OpenTelemetry: spans dropped: " + std::to_string(more) +
                                "; if the collector works but is too slow, sample with OTEL_TRACES_SAMPLER");
}

}  // namespace waybill::otlp
