#pragma once
// Connects a running service to its monitors: Prometheus, OpenTelemetry and the service manager (systemd).

#include <memory>
#include <span>
#include <string>

#include "core/internal/periodic_task.hpp"
#include "metrics/prometheus.hpp"
#include "relay/relay_job.hpp"

namespace waybill::cli {

class RelayMonitor;

/// A service with what it was made from. Session and options have the stores in the same order.
struct MonitoredService {
  const RelayService& service;
  const ServiceOptions& options;
  std::span<const Session> stores;

  /// Writes what the service has counted for one store. install_telemetry() must have found that somebody watches.
  void write_counters(std::size_t store, server::MetricsPage& page) const;
};

/// Makes the options trace and count as far as anybody will read the result. The observer must outlive them.
void install_telemetry(ServiceOptions& options, const RelayArguments& arguments, Observer& observer);

/// Thread-confined. Make it after the Daemon, which keeps signals from threads. All that it is given must outlive it.
class RelayMonitoringScope {
 public:
  /// Listens if the arguments ask for that. Throws ConfigError.
  RelayMonitoringScope(const MonitoredService& watched, const RelayArguments& arguments, Observer& observer);

  /// Exports, and feeds the watchdog, until end().
  void begin();
  /// Sends what is left to export.
  void end();

 private:
  void write_metrics(server::MetricsPage& page) const;
  void feed_watchdog(Duration limit);

  const MonitoredService monitored_;
  Observer& observer_;
  /// The monitor is shared, so that a build without one needs no destructor of it.
  std::shared_ptr<RelayMonitor> monitor_;
  std::shared_ptr<void> export_guard_;
  PeriodicTask watchdog_;
};

/// Adds one store's metrics to those of the service, with its name as a label if it has one.
void merge_store_metrics(server::MetricsPage& page, const server::MetricsPage& own, const std::string& name);
/// Without this, the service manager's own time for a stop would cut a longer --shutdown-deadline short.
void extend_systemd_stop_timeout(Duration shutdown_deadline);

}  // namespace waybill::cli
