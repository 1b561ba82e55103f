// Connects a running relay to its monitors: the metrics endpoint, OpenTelemetry, and systemd's watchdog.

#include "relay/relay_monitoring_scope.hpp"

#include <algorithm>
#include <utility>

#include "server/service_manager.hpp"
#include "waybill/transports/connectors.hpp"

#ifdef WAYBILL_WITH_SERVE
#include "relay/relay_monitor.hpp"
#endif

namespace waybill::cli {

void MonitoredService::write_counters(std::size_t store, server::MetricsPage& page) const {
  dynamic_cast<const server::Metrics&>(*options.stores[store].telemetry).write(page);
}

void install_telemetry(ServiceOptions& options, [[maybe_unused]] const RelayArguments& arguments, Observer& observer) {
  options.wrap_store = [&](std::unique_ptr<IEventRepository> store) { return observer.trace_store(std::move(store)); };
  options.wrap_transport = [&](const std::string& name, std::unique_ptr<ITransport> transport) {
    return observer.trace_route(name, std::move(transport));
  };
#if defined(WAYBILL_WITH_SERVE) || defined(WAYBILL_WITH_OTLP)
  if (arguments.listen.empty() && !observer.wants_metrics()) return;
  for (ServedStore& store : options.stores) store.telemetry = std::make_shared<server::Metrics>();
#endif
}

RelayMonitoringScope::RelayMonitoringScope(const MonitoredService& watched,
                                           [[maybe_unused]] const RelayArguments& arguments, Observer& observer)
    : monitored_(watched), observer_(observer) {
#ifdef WAYBILL_WITH_SERVE
  if (watched.options.stores.front().telemetry) monitor_ = std::make_shared<RelayMonitor>(watched, arguments);
#endif
}

void RelayMonitoringScope::begin() {
  export_guard_ = observer_.start_exporting([this](server::MetricsPage& page) { write_metrics(page); });
  if (const std::optional<Duration> limit = server::systemd_watchdog_timeout()) feed_watchdog(*limit);
}

void RelayMonitoringScope::end() {
  watchdog_.end();
  export_guard_.reset();
}

// Notifies systemd's watchdog three times per `limit`, as long as the workers of any store make progress. One store is
// enough, because a restart is no cure for a store that hangs, and would hold up the others. Workers count as stuck
// only after `limit` plus the time that a step may rightly take: the poll interval, the lease and the longest timeout
// of a route.
void RelayMonitoringScope::feed_watchdog(Duration limit) {
  const ServiceOptions& options = monitored_.options;
  Duration timeout{0};
  for (const ServedStore& store : options.stores)
    for (const RouteOptions& route : store.routes) timeout = std::max(timeout, timeout_of(route.url));
  watchdog_.start([this, limit, longest = limit + options.poll + options.lease + timeout](bool /*woken*/) {
    bool moves = false;
    for (std::size_t at = 0; at < monitored_.stores.size(); ++at)
      moves = moves || monitored_.service.status(at).since_last_step < longest;
    if (moves) server::notify_systemd("WATCHDOG=1");
    return limit / 3;
  });
}

void RelayMonitoringScope::write_metrics([[maybe_unused]] server::MetricsPage& page) const {
#if defined(WAYBILL_WITH_SERVE)
  monitor_->write_metrics(page);
#elif defined(WAYBILL_WITH_OTLP)
  for (std::size_t at = 0; at < monitored_.stores.size(); ++at) {
    server::MetricsPage own;
    monitored_.write_counters(at, own);
    merge_store_metrics(page, own, monitored_.options.stores[at].name);
  }
#endif
}

// Adds one store's metrics (`own`) to the page, with the label store="NAME" if the store has a name.
void merge_store_metrics(server::MetricsPage& page, const server::MetricsPage& own, const std::string& name) {
  for (server::MetricsPage::Family family : own.families()) {
    // Syncs are counted for the process, so a sum over stores would have them many times.
    if (family.name == "waybill_store_syncs_total") {
      const auto is_it = [&](const server::MetricsPage::Family& known) { return known.name == family.name; };
      if (std::any_of(page.families().begin(), page.families().end(), is_it)) continue;
    } else if (!name.empty()) {
      for (auto& sample : family.samples) sample.labels.emplace(sample.labels.begin(), "store", name);
    }
    page.merge(std::move(family));
  }
}

void extend_systemd_stop_timeout(Duration shutdown_deadline) {
  constexpr std::chrono::seconds kToSettle{20};
  const std::chrono::microseconds time = shutdown_deadline + kToSettle;
  server::notify_systemd("EXTEND_TIMEOUT_USEC=" + std::to_string(time.count()));
}

}  // namespace waybill::cli
