// OpenTelemetry tracing: decorators for a store and a transport that record a span for each event which is appended,
// claimed or delivered.

#include "otlp/tracing.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/internal/quoting.hpp"
#include "otlp/exporter.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/sender.hpp"

namespace waybill::otlp {
namespace {

/// A row that was written by SQL, and a transport's reason, need not keep to any limit.
std::string truncated_attribute(std::string_view text) { return std::string{whole_characters(text.substr(0, 1000))}; }

/// Times one call of a store or a transport, and makes a span for each of its sampled events. Construct it before the
/// call. Afterwards call end(), then span_for() with each event, and then submit(). Thread-confined.
class TracedCall {
 public:
  TracedCall(Exporter& exporter, Operation operation) : exporter_(exporter), operation_(operation) {}

  /// Notes that the call has returned or thrown, and that it had `batch` events.
  void end(std::size_t batch) {
    period_.end = period_.start + std::chrono::ceil<Duration>(std::chrono::steady_clock::now() - started_at_);
    batch_size_ = static_cast<std::int64_t>(batch);
    max_spans_ = std::min(batch, exporter_.free_queue_capacity());
  }

  /// Returns a span to fill in, or nullptr if this event gets none.
  Span* span_for(const EventContent& event, std::int64_t id) {
    TraceContext context = trace_context_of(event, id);
    if (!exporter_.settings().sampler.should_sample(context) || ++sampled_event_count_ > max_spans_) return nullptr;
    spans_.reserve(max_spans_);
    Span& span = spans_.emplace_back();
    span.operation = operation_;
    span.context = std::move(context);
    span.period = period_;
    span.event_no = truncated_attribute(event.event_no);
    span.event_type = truncated_attribute(event.event_type);
    if (event.topic) span.topic = truncated_attribute(*event.topic);
    span.batch_size = batch_size_;
    return &span;
  }

  Span* span_for(const Event& event) {
    Span* span = span_for(event, event.id);
    if (span != nullptr) span->attempt = std::int64_t{event.retry_count} + 1;
    return span;
  }

  void submit() { exporter_.add(std::move(spans_), sampled_event_count_); }

 private:
  Exporter& exporter_;
  const Operation operation_;
  TimeRange period_{SystemClock{}.now(), {}};
  const std::chrono::steady_clock::time_point started_at_{std::chrono::steady_clock::now()};
  std::int64_t batch_size_{0};
  std::size_t max_spans_{0};
  std::size_t sampled_event_count_{0};
  std::vector<Span> spans_;
};

void mark_failed(Span& span, std::string_view reason) {
  span.failed = true;
  span.reason = truncated_attribute(reason);
}

class TracedStore final : public ForwardingRepository {
 public:
  TracedStore(std::unique_ptr<IEventRepository> inner, Exporter& exporter)
      : ForwardingRepository(std::move(inner)), exporter_(exporter) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    TracedCall call{exporter_, Operation::append};
    try {
      std::vector<AppendResult> results = inner_->append(events);
      record(call, events, results);
      return results;
    } catch (const StorageError& error) {
      // One invalid event says nothing of the others, which the caller appends again.
      if (error.code() != ErrorCode::invalid || events.size() == 1) record(call, events, error);
      throw;
    }
  }

  ClaimResult claim(const ClaimRequest& request) override {
    TracedCall call{exporter_, Operation::claim};
    ClaimResult result = inner_->claim(request);
    record(call, result);
    return result;
  }

  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    TracedCall call{exporter_, Operation::claim};
    ExchangeResult result = inner_->exchange(settlements, request);
    record(call, result.claimed);
    return result;
  }

 private:
  static void record(TracedCall& call, std::span<const NewEvent> events, const std::vector<AppendResult>& results) {
    constexpr std::array<std::string_view, 4> kStatuses{"inserted", "duplicate", "conflict", "cancelled"};
    call.end(events.size());
    for (std::size_t at = 0; at < events.size(); ++at) {
      const AppendResult& result = results[at];
      Span* span = call.span_for(events[at], result.id);
      if (span == nullptr) continue;
      span->outcome = kStatuses[static_cast<std::size_t>(result.status)];
      if (result.status == AppendStatus::conflict) mark_failed(*span, "differs in " + result.difference);
    }
    call.submit();
  }

  static void record(TracedCall& call, std::span<const NewEvent> events, const StorageError& error) {
    call.end(events.size());
    for (const NewEvent& event : events) {
      Span* span = call.span_for(event, 0);
      if (span == nullptr) continue;
      span->outcome = to_string(error.code());
      mark_failed(*span, error.what());
    }
    call.submit();
  }

  static void record(TracedCall& call, const ClaimResult& claimed) {
    call.end(claimed.events.size());
    for (const Event& event : claimed.events) call.span_for(event);
    call.submit();
  }

  Exporter& exporter_;
};

class TracedTransport final : public ITransport {
 public:
  TracedTransport(std::string route, std::unique_ptr<ITransport> inner, Exporter& exporter)
      : route_(std::move(route)), inner_(std::move(inner)), exporter_(exporter) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    TracedCall call{exporter_, Operation::deliver};
    try {
      std::vector<Outcome> outcomes = inner_->deliver(events, budget);
      record(call, events, outcomes);
      return outcomes;
    } catch (const TransportError& error) {
      record(call, events, std::vector(events.size(), Outcome::unavailable(error.what())));
      throw;
    }
  }

  [[nodiscard]] std::string finished() const override { return inner_->finished(); }

  [[nodiscard]] ISender* window_sender() override {
    if (ISender* inner = sender_ ? nullptr : inner_->window_sender()) sender_ = std::make_unique<Sender>(*inner, *this);
    return sender_.get();
  }

 private:
  /// Traces a transport that keeps several deliveries in flight. It stands between that sender and the relay's window,
  /// from which the sender takes events, and times each delivery from begin_next() or begin_follower() to end(). A
  /// delivery that is put back or abandoned gets no span.
  class Sender final : public ForwardingSender {
   public:
    Sender(ISender& inner, const TracedTransport& transport) : ForwardingSender(inner), transport_(transport) {}

    void advance(IWindow& window, Duration wait) override {
      try {
        ForwardingSender::advance(window, wait);
      } catch (const TransportError& error) {
        const Outcome outcome = Outcome::unavailable(error.what());
        for (auto& [delivery, call] : calls_) transport_.record(call, {delivery->event, 1}, {&outcome, 1});
        throw;
      }
    }
    void abandon() noexcept override {
      ForwardingSender::abandon();
      calls_.clear();
    }

   private:
    BegunEvent* begin_next() override { return start_traced_call(ForwardingSender::begin_next()); }
    BegunEvent* begin_follower(BegunEvent& last) override {
      return start_traced_call(ForwardingSender::begin_follower(last));
    }
    void end(BegunEvent& delivery, Outcome outcome) override {
      if (auto call = calls_.extract(&delivery)) transport_.record(call.mapped(), {delivery.event, 1}, {&outcome, 1});
      ForwardingSender::end(delivery, std::move(outcome));
    }
    void put_back(BegunEvent& delivery) override {
      calls_.erase(&delivery);
      ForwardingSender::put_back(delivery);
    }
    BegunEvent* start_traced_call(BegunEvent* begun) {
      if (begun != nullptr) calls_.try_emplace(begun, transport_.exporter_, Operation::deliver);
      return begun;
    }

    const TracedTransport& transport_;
    std::unordered_map<const BegunEvent*, TracedCall> calls_;
  };

  void record(TracedCall& call, std::span<const Event> events, std::span<const Outcome> outcomes) const {
    constexpr std::array<std::string_view, 4> kKinds{"delivered", "retry", "rejected", "unavailable"};
    call.end(events.size());
    for (std::size_t at = 0; at < std::min(events.size(), outcomes.size()); ++at) {
      const Outcome& outcome = outcomes[at];
      Span* span = outcome.kind == Outcome::Kind::not_attempted ? nullptr : call.span_for(events[at]);
      if (span == nullptr) continue;
      span->route = route_;
      span->outcome = kKinds[static_cast<std::size_t>(outcome.kind)];
      if (outcome.kind != Outcome::Kind::delivered) mark_failed(*span, outcome.reason);
    }
    call.submit();
  }

  const std::string route_;
  const std::unique_ptr<ITransport> inner_;
  Exporter& exporter_;
  std::unique_ptr<Sender> sender_;
};

class ExportingObserver final : public cli::Observer {
 public:
  ExportingObserver(Settings settings, const LogSink& log) : exporter_(std::move(settings), log) {}

  std::unique_ptr<IEventRepository> trace_store(std::unique_ptr<IEventRepository> store) override {
    if (!exporter_.settings().traces) return store;
    return std::make_unique<TracedStore>(std::move(store), exporter_);
  }
  std::unique_ptr<ITransport> trace_route(const std::string& name, std::unique_ptr<ITransport> transport) override {
    if (!exporter_.settings().traces) return transport;
    return std::make_unique<TracedTransport>(name, std::move(transport), exporter_);
  }
  [[nodiscard]] bool wants_metrics() const override { return exporter_.settings().metrics.has_value(); }
  std::shared_ptr<void> start_exporting(const WriteMetrics& write) override {
    exporter_.start(write);
    return {&exporter_, [](Exporter* exporter) { exporter->stop(); }};
  }

 private:
  Exporter exporter_;
};

}  // namespace

std::unique_ptr<cli::Observer> open_observer(Settings settings, const LogSink& log) {
  if (settings.traces || settings.metrics) return std::make_unique<ExportingObserver>(std::move(settings), log);
  log(LogLevel::warning,
      "--otlp: nothing is exported: the environment turns it off, or has no OTEL_EXPORTER_OTLP_ENDPOINT");
  return std::make_unique<cli::Observer>();
}

}  // namespace waybill::otlp
