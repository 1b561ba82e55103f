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

RelayMonitor::RelayMonitor(const Session& session, const std::string& listen, const std::vector<WatchedStore>& stores)
    : pages_({[this](MetricsPage& page) { write(page); }, {}}, access_to_metrics(listen)) {
  for (const WatchedStore& store : stores) stores_.push_back(std::make_unique<StoreMonitor>(store));
  if (listen.empty()) return;
  server_.emplace(
      server_options(listen),
      [this](const HttpRequest& request) {
        if (request.path == "/readyz" && (request.method == "GET" || request.method == "HEAD")) return readiness();
        return pages_.answer(request).value_or(HttpResponse{404, "there are /metrics, /livez and /readyz\n"});
      },
      session.log());
  session.log()(LogLevel::info, "metrics and health on port " + std::to_string(server_->port()));
}

// Ready while any store is: who restarts a relay that is not would let one store that is away hold up all others.
HttpResponse RelayMonitor::readiness() const {
  bool is_ready = false;
  std::string problems;
  for (const auto& store : stores_) {
    const std::string problem = store->problem();
    is_ready = is_ready || problem.empty();
    if (!problem.empty()) problems += problem + "\n";
  }
  return is_ready ? HttpResponse{200, "ready\n" + problems} : HttpResponse{503, problems};
}

StoreMonitor::StoreMonitor(const WatchedStore& store)
    : store_(store),
      routes_(states_of(store.plan.routes)),
      figures_([&session = store.plan.session] { return session.open(OpenMode::read_only); },
               store_file(store.plan.session.store_url()), store.plan.session.log()) {}

std::string StoreMonitor::problem() const {
  std::string problem = store_.problem();
  if (problem.empty() || store_.plan.name.empty()) return problem;
  return store_.plan.session.common.log_prefix + safe_text(problem);
}

void StoreMonitor::write(MetricsPage& page) const {
  store_.metrics.write(page);
  page.metric("waybill_relay_ready", Type::gauge, "1 when the relay does its work: /readyz.")
      .sample(store_.problem().empty() ? 1 : 0);
  page.metric("waybill_relay_last_step_age_seconds", Type::gauge, "How long ago the slowest worker ended a step.")
      .sample(std::chrono::duration<double>(store_.since_last_step()).count());
  write_routes(page);
  figures_.write(page);
}

void RelayMonitor::write(MetricsPage& page) const {
  for (const auto& store : stores_) {
    MetricsPage own;
    store->write(own);
    add_store_page(page, own, store->name());
  }
}

void StoreMonitor::write_routes(MetricsPage& page) const {
  const auto& gates = store_.plan.gates;
  page.metric("waybill_destination_up", Type::gauge, "0 while a route's breaker is open.");
  for (std::size_t at = 0; at < gates.size(); ++at)
    page.sample(gates[at]->state().down_since || gates[at]->is_down() ? 0 : 1, {{"route", routes_[at].name}});
  page.metric("waybill_destination_paused", Type::gauge, "1 while an operator has paused a route.");
  for (std::size_t at = 0; at < gates.size(); ++at)
    page.sample(gates[at]->is_paused() ? 1 : 0, {{"route", routes_[at].name}});
  page.metric("waybill_destination_auto_paused", Type::gauge, "1 while a route is paused because of its pause_after.");
  for (std::size_t at = 0; at < gates.size(); ++at)
    page.sample(gates[at]->probe_interval() > Duration{0} ? 1 : 0, {{"route", routes_[at].name}});
  page.metric("waybill_endpoints_paused", Type::gauge, "Addresses of a route that take nothing now.");
  for (std::size_t at = 0; at < gates.size(); ++at)
    page.sample(static_cast<double>(gates[at]->state().endpoints_paused), {{"route", routes_[at].name}});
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
