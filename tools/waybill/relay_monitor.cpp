#include "relay_monitor.hpp"

#include "store_file.hpp"
#include "text.hpp"

namespace waybill::cli {
namespace {

using server::HttpRequest;
using server::HttpResponse;
using server::MetricsPage;
using Type = MetricsPage::Type;

server::HttpServerOptions server_options(const std::string& listen) {
  server::HttpServerOptions options;
  options.address = server::ListenAddress::parse(listen);
  options.max_body = 0;
  options.max_connections = 128;
  return options;
}

/// On loopback, a page of another site must not read the metrics through a name that it points here (DNS rebinding).
std::optional<server::Access> access_to_metrics(const std::string& listen) {
  if (listen.empty() || !server::is_this_machine(server::ListenAddress::parse(listen).host)) return std::nullopt;
  return server::Access{};
}

}  // namespace

RelayMonitor::RelayMonitor(const Session& session, const std::string& listen, const std::vector<RouteArgument>& routes,
                           std::vector<std::shared_ptr<Gate>> gates, const server::Metrics& metrics,
                           const RelayRunner& runner)
    : routes_(states_of(routes)),
      gates_(std::move(gates)),
      metrics_(metrics),
      runner_(runner),
      figures_([&session] { return session.open(OpenMode::read_only); }, store_file(session.store_url()),
               session.log()),
      pages_({[this](MetricsPage& page) { write(page); }, [this] { return runner_.problem(); }},
             access_to_metrics(listen)) {
  if (listen.empty()) return;
  server_.emplace(
      server_options(listen),
      [this](const HttpRequest& request) {
        return pages_.answer(request).value_or(HttpResponse{404, "there are /metrics, /livez and /readyz\n"});
      },
      session.log());
  session.log()(LogLevel::info, "metrics and health on port " + std::to_string(server_->port()));
}

void RelayMonitor::write(MetricsPage& page) const {
  metrics_.write(page);
  page.metric("waybill_relay_ready", Type::gauge, "1 when the relay does its work: /readyz.")
      .sample(runner_.problem().empty() ? 1 : 0);
  page.metric("waybill_relay_last_step_age_seconds", Type::gauge, "How long ago the slowest worker ended a step.")
      .sample(std::chrono::duration<double>(runner_.since_last_step()).count());
  write_routes(page);
  figures_.write(page);
}

void RelayMonitor::write_routes(MetricsPage& page) const {
  page.metric("waybill_destination_up", Type::gauge, "0 while a route's breaker is open.");
  for (std::size_t at = 0; at < gates_.size(); ++at)
    page.sample(gates_[at]->state().down_since ? 0 : 1, {{"route", routes_[at].name}});
  page.metric("waybill_destination_paused", Type::gauge, "1 while an operator has paused a route.");
  for (std::size_t at = 0; at < gates_.size(); ++at)
    page.sample(gates_[at]->is_paused() ? 1 : 0, {{"route", routes_[at].name}});
  page.metric("waybill_endpoints_paused", Type::gauge, "Addresses of a route that take nothing now.");
  for (std::size_t at = 0; at < gates_.size(); ++at)
    page.sample(static_cast<double>(gates_[at]->state().endpoints_paused), {{"route", routes_[at].name}});
  const auto figures = figures_.latest();
  if (figures == nullptr) return;
  const std::vector<std::uint64_t> counts = count_by_route(figures->by_channel, filter_of(routes_));
  page.metric("waybill_route_backlog_events", Type::gauge, "The backlog by route.");
  for (std::size_t at = 0; at < routes_.size(); ++at)
    page.sample(static_cast<double>(counts[at]), {{"route", routes_[at].name}});
  page.metric("waybill_unroutable_events", Type::gauge, "The part of the backlog that no route takes.")
      .sample(static_cast<double>(counts.back()));
}

}  // namespace waybill::cli
