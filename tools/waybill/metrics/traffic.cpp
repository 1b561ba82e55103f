// Counts, for the metrics, the HTTP requests that a server answers and the events that its store accepts or rejects.

#include "metrics/traffic.hpp"

#include <algorithm>

#include "waybill/forwarding_repository.hpp"

namespace waybill::server {
namespace {

constexpr std::array<std::string_view, 5> kHttpStatusClasses{"1xx", "2xx", "3xx", "4xx", "5xx"};
/// The labels are indexed by AppendStatus.
constexpr std::array<std::string_view, 4> kAppendResultLabels{"inserted", "duplicate", "conflict", "cancelled"};
constexpr std::chrono::seconds kAppendErrorLifetime{30};

class CountingStore final : public ForwardingRepository {
 public:
  CountingStore(std::unique_ptr<IEventRepository> inner, Traffic& traffic)
      : ForwardingRepository(std::move(inner)), traffic_(traffic) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    try {
      std::vector<AppendResult> results = inner_->append(events);
      traffic_.count_append_results(results);
      return results;
    } catch (const StorageError& error) {
      traffic_.record_append_failure(error);
      throw;
    }
  }

 private:
  Traffic& traffic_;
};

}  // namespace

Traffic::Traffic(LogSink log)
    : responses_by_status_({"waybill_http_requests_total",
                            "This many requests were answered with an HTTP status of this class, such as 2xx.", "code",
                            kHttpStatusClasses}),
      events_by_result_({"waybill_events_taken_total",
                         "This many events came in over HTTP, by result: inserted, duplicate, cancelled (a duplicate "
                         "of a cancelled event), or conflict (a stored event has "
                         "the same event_no but other content).",
                         "result", kAppendResultLabels}),
      log_(std::move(log)) {}

void Traffic::answered(unsigned status) noexcept { responses_by_status_.add(std::clamp(status / 100, 1U, 5U) - 1); }

void Traffic::count_append_results(std::span<const AppendResult> results) noexcept {
  for (const AppendResult& result : results) events_by_result_.add(static_cast<std::size_t>(result.status));
  const auto is_inserted = [](const AppendResult& result) { return result.status == AppendStatus::inserted; };
  const std::lock_guard lock{mutex_};
  if (recent_append_error_ && std::any_of(results.begin(), results.end(), is_inserted)) recent_append_error_.reset();
}

void Traffic::record_append_failure(const StorageError& error) {
  const ErrorCode code = error.code();
  if (code == ErrorCode::invalid) return;  // The error is the sender's mistake, and the sender gets the error.
  log_.tell(LogLevel::warning, "the store takes no events (" + std::string{to_string(code)} + "): " + error.what());
  if (code != ErrorCode::full && code != ErrorCode::denied) return;  // Other errors pass, or fail reads too.
  const std::lock_guard lock{mutex_};
  recent_append_error_ = code;
  append_failed_at_ = std::chrono::steady_clock::now();
}

std::optional<ErrorCode> Traffic::recent_append_error() const {
  const std::lock_guard lock{mutex_};
  return std::chrono::steady_clock::now() - append_failed_at_ < kAppendErrorLifetime ? recent_append_error_
                                                                                     : std::nullopt;
}

void Traffic::write(MetricsPage& page) const {
  responses_by_status_.write(page);
  events_by_result_.write(page);
}

std::unique_ptr<IEventRepository> count_events(std::unique_ptr<IEventRepository> store, Traffic& traffic) {
  return std::make_unique<CountingStore>(std::move(store), traffic);
}

}  // namespace waybill::server
