#include "server/traffic.hpp"

#include <algorithm>

#include "waybill/forwarding_repository.hpp"

namespace waybill::server {
namespace {

constexpr std::array<std::string_view, 5> kClasses{"1xx", "2xx", "3xx", "4xx", "5xx"};
constexpr std::array<std::string_view, 3> kResults{"inserted", "duplicate", "conflict"};  // as AppendStatus

class CountingStore final : public ForwardingRepository {
 public:
  CountingStore(std::unique_ptr<IEventRepository> inner, Traffic& traffic)
      : ForwardingRepository(std::move(inner)), traffic_(traffic) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    std::vector<AppendResult> results = inner_->append(events);
    traffic_.taken(results);
    return results;
  }

 private:
  Traffic& traffic_;
};

}  // namespace

Traffic::Traffic()
    : requests_({"waybill_http_requests_total", "Requests answered, by class of status.", "code", kClasses}),
      events_({"waybill_events_taken_total",
               "Events that came in by HTTP: inserted, or duplicate and conflict, which change nothing.", "result",
               kResults}) {}

void Traffic::answered(unsigned status) noexcept { requests_.add(std::clamp(status / 100, 1U, 5U) - 1); }

void Traffic::taken(std::span<const AppendResult> results) noexcept {
  for (const AppendResult& result : results) events_.add(static_cast<std::size_t>(result.status));
}

void Traffic::write(MetricsPage& page) const {
  requests_.write(page);
  events_.write(page);
}

std::unique_ptr<IEventRepository> count_events(std::unique_ptr<IEventRepository> store, Traffic& traffic) {
  return std::make_unique<CountingStore>(std::move(store), traffic);
}

}  // namespace waybill::server
