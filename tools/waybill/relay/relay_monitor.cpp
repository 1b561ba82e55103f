// The HTTP endpoints of a relay's `--listen`: metrics, health probes, /check and the dashboard.

#include "relay/relay_monitor.hpp"

#include "config/source_list.hpp"
#include "output/text.hpp"
#include "store/store_file.hpp"

namespace waybill::cli {
namespace {

using server::HttpRequest;
using server::HttpResponse;
using server::MetricsPage;

server::HttpServerOptions server_options(const std::string& listen) {
  server::HttpServerOptions options;
  options.address = server::ListenAddress::parse(listen);
  options.max_body = 0;
  options.max_connections = 128;
  return options;
}

/// On loopback, a page of another site must not read the metrics through a name that it points here (DNS rebinding).
std::optional<server::Access> access_to_metrics(const std::string& listen) {
  if (listen.empty() || !server::is_loopback_host(server::ListenAddress::parse(listen).host)) return std::nullopt;
  return server::Access{};
}

}  // namespace

RelayMonitor::RelayMonitor(const MonitoredService& watched, const RelayArguments& arguments)
    : monitored_(watched),
      endpoints_({[this](MetricsPage& page) { write_metrics(page); }, {}}, access_to_metrics(arguments.listen)) {
  using server::StoreFigures;
  // Each StoreFigures counts its store periodically on its own thread, so that reading the metrics runs no query.
  for (const Session& store : watched.stores)
    figures_.push_back(std::make_unique<StoreFigures>(
        [&store] { return store.open(OpenMode::read_only); }, store_file(store.store_url()), store.log(),
        StoreFigures::Memory::none, StoreFigures::OnFiguresSaved{}, expected_sources(store),
        [&service = watched.service, at = figures_.size()] { return service.status(at); }));
  if (arguments.listen.empty()) return;
  if (watched.stores.size() == 1)
    dashboard_ = std::make_unique<RelayDashboard>(watched.stores[0], *figures_[0], arguments);
  server_.emplace(
      server_options(arguments.listen), [this](const HttpRequest& request) { return answer(request); },
      watched.options.log);
  watched.options.log(LogLevel::info, "metrics and health on port " + std::to_string(server_->port()));
}

HttpResponse RelayMonitor::answer(const HttpRequest& request) const {
  if (request.path == "/readyz" && (request.method == "GET" || request.method == "HEAD")) return readiness();
  if (std::optional<HttpResponse> page = endpoints_.answer(request)) return *std::move(page);
  if (!dashboard_)
    return {404, "a relay with several stores has /metrics, /livez and /readyz; check each store itself\n"};
  return dashboard_->answer(request).value_or(HttpResponse{404, "there are /, /check, /metrics, /livez and /readyz\n"});
}

// The service is ready while any store is. Otherwise one unavailable store would get the relay restarted, which holds
// up the other stores.
HttpResponse RelayMonitor::readiness() const {
  bool is_ready = false;
  std::string problems;
  for (std::size_t at = 0; at < monitored_.stores.size(); ++at) {
    const std::string problem = monitored_.service.status(at).problem;
    is_ready = is_ready || problem.empty();
    if (!problem.empty()) problems += monitored_.stores[at].common.log_prefix + safe_text(problem) + "\n";
  }
  return is_ready ? HttpResponse{200, "ready\n" + problems} : HttpResponse{503, problems};
}

void RelayMonitor::write_metrics(MetricsPage& page) const {
  for (std::size_t at = 0; at < monitored_.stores.size(); ++at) {
    const StoreStatus status = monitored_.service.status(at);
    MetricsPage own;
    if (!status.routes.empty()) monitored_.write_counters(at, own);
    figures_[at]->write(own, status);
    merge_store_metrics(page, own, monitored_.options.stores[at].name);
  }
}

}  // namespace waybill::cli
