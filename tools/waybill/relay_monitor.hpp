#pragma once
// `relay --listen`: what a running relay tells to Prometheus, and to whoever asks whether it works.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "routes.hpp"
#include "server/http_server.hpp"
#include "server/prometheus.hpp"
#include "server/store_figures.hpp"
#include "server/watch_pages.hpp"
#include "waybill/gate.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::cli {

/// Answers /metrics, /livez (the process runs) and /readyz (503 while the relay does not do its work) while it lives.
/// With an empty `listen` it only writes metrics when asked.
class RelayMonitor {
 public:
  /// The gates are those of the routes, in their order; metrics and runner must outlive it. Throws ConfigError.
  RelayMonitor(const Session& session, const std::string& listen, const std::vector<RouteArgument>& routes,
               std::vector<std::shared_ptr<Gate>> gates, const server::Metrics& metrics, const RelayRunner& runner);

  void write(server::MetricsPage& page) const;

 private:
  void write_routes(server::MetricsPage& page) const;

  std::vector<RouteState> routes_;
  std::vector<std::shared_ptr<Gate>> gates_;
  const server::Metrics& metrics_;
  const RelayRunner& runner_;
  server::StoreFigures figures_;
  server::WatchPages pages_;
  std::optional<server::HttpServer> server_;  ///< ends first
};

}  // namespace waybill::cli
