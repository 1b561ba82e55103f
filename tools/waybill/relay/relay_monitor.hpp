#pragma once
// RelayMonitor serves the metrics and health checks of a running service on the address of `--listen`.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "metrics/store_figures.hpp"
#include "metrics/watch_pages.hpp"
#include "relay/relay_dashboard.hpp"
#include "relay/relay_monitoring_scope.hpp"
#include "server/http_server.hpp"

namespace waybill::cli {

/// While it lives, it answers /metrics, /livez (the process runs) and /readyz (503 while the service does its work on
/// no store), and for a single store /check and the dashboard. Without --listen it only writes metrics when asked.
/// Thread-safe.
class RelayMonitor {
 public:
  /// Throws ConfigError.
  RelayMonitor(const MonitoredService& watched, const RelayArguments& arguments);

  void write_metrics(server::MetricsPage& page) const;

 private:
  [[nodiscard]] server::HttpResponse answer(const server::HttpRequest& request) const;
  [[nodiscard]] server::HttpResponse readiness() const;

  const MonitoredService monitored_;
  std::vector<std::unique_ptr<server::StoreFigures>> figures_;  ///< There is one for each store.
  server::WatchPages endpoints_;
  std::unique_ptr<RelayDashboard> dashboard_;
  std::optional<server::HttpServer> server_;  ///< The server comes last, so that it ends first.
};

}  // namespace waybill::cli
