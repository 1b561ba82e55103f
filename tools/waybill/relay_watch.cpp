#include "relay_watch.hpp"

#include <algorithm>
#include <utility>

#include "routes.hpp"
#include "server/service_manager.hpp"

#ifdef WAYBILL_WITH_SERVE
#include "relay_monitor.hpp"
#endif

namespace waybill::cli {
namespace {

bool is_watched(const RelayArguments& arguments, const Observer& observer) {
  return !arguments.listen.empty() || observer.wants_metrics();
}

/// As long as the workers of any store move: a restart is no cure for one that hangs, and would hold up the others. A
/// wait and a delivery take as long as they were allowed to, whatever the manager's limit.
std::unique_ptr<server::Repeater> feed_watchdog(const std::vector<WatchedStore>& stores) {
  const std::optional<Duration> limit = server::watchdog_limit();
  if (!limit) return nullptr;
  const RelayArguments& arguments = stores.front().plan.arguments;
  Duration timeout{0};
  for (const WatchedStore& store : stores)
    for (const RouteArgument& route : store.plan.routes) timeout = std::max(timeout, timeout_of(route.url));
  const Duration longest = *limit + arguments.poll + arguments.lease + timeout;
  return std::make_unique<server::Repeater>(*limit / 3, [&stores, longest] {
    for (const WatchedStore& store : stores)
      if (store.since_last_step() < longest) return server::tell_service_manager("WATCHDOG=1");
  });
}

}  // namespace

RelayWatch::RelayWatch([[maybe_unused]] const Session& session, Observer& observer, std::vector<WatchedStore> stores)
    : observer_(observer), stores_(std::move(stores)) {
#ifdef WAYBILL_WITH_SERVE
  const RelayArguments& arguments = stores_.front().plan.arguments;
  if (is_watched(arguments, observer)) monitor_ = std::make_shared<RelayMonitor>(session, arguments.listen, stores_);
#endif
}

void RelayWatch::begin() {
  exporting_ = observer_.start([this](server::MetricsPage& page) { write(page); });
  watchdog_ = feed_watchdog(stores_);
}

void RelayWatch::end() {
  watchdog_.reset();
  exporting_.reset();
}

void RelayWatch::write([[maybe_unused]] server::MetricsPage& page) const {
#if defined(WAYBILL_WITH_SERVE)
  monitor_->write(page);
#elif defined(WAYBILL_WITH_OTLP)
  for (const WatchedStore& store : stores_) {
    server::MetricsPage own;
    store.metrics.write(own);
    add_store_page(page, own, store.plan.name);
  }
#endif
}

ITelemetry& metrics_if_watched(server::Metrics& metrics, const RelayArguments& arguments, const Observer& observer) {
  static NoTelemetry none;
  return is_watched(arguments, observer) ? static_cast<ITelemetry&>(metrics) : none;
}

void add_store_page(server::MetricsPage& page, const server::MetricsPage& own, const std::string& name) {
  for (server::MetricsPage::Family family : own.families()) {
    // Syncs are counted for the process: a sum over stores would have them many times.
    if (family.name == "waybill_store_syncs_total") {
      const auto is_it = [&](const server::MetricsPage::Family& known) { return known.name == family.name; };
      if (std::any_of(page.families().begin(), page.families().end(), is_it)) continue;
    } else if (!name.empty()) {
      for (auto& sample : family.samples) sample.labels.emplace(sample.labels.begin(), "store", name);
    }
    page.merge(std::move(family));
  }
}

void ask_for_time_to_stop(Duration shutdown_deadline) {
  constexpr std::chrono::seconds kToSettle{20};
  const std::chrono::microseconds time = shutdown_deadline + kToSettle;
  server::tell_service_manager("EXTEND_TIMEOUT_USEC=" + std::to_string(time.count()));
}

}  // namespace waybill::cli
