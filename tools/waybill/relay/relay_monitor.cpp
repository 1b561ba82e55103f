#include "relay/relay_monitor.hpp"

#include "output/text.hpp"
#include "store/store_file.hpp"
#include "waybill/detail/route_state.hpp"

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

template <class Status, class Value>
void write_each(MetricsPage& page, const std::vector<Status>& all, std::string_view label, const Value& value_of) {
  for (const Status& one : all) page.sample(static_cast<double>(std::invoke(value_of, one)), {{label, one.name}});
}

void write_routes(MetricsPage& page, const StoreStatus& status, const server::Figures* figures) {
  page.metric("waybill_relay_last_step_age_seconds", Type::gauge, "How long ago the slowest worker ended a step.")
      .sample(std::chrono::duration<double>(status.since_last_step).count());
  const auto gauge = [&](std::string_view name, auto member, std::string_view help) {
    write_each(page.metric(name, Type::gauge, help), status.routes, "route", member);
  };
  gauge("waybill_destination_up", &RouteStatus::up, "0 while a route's breaker is open.");
  gauge("waybill_destination_paused", &RouteStatus::paused, "1 while an operator has paused a route.");
  gauge("waybill_destination_auto_paused", &RouteStatus::auto_paused,
        "1 while a route is paused because of its pause_after.");
  gauge("waybill_endpoints_paused", &RouteStatus::endpoints_paused, "Addresses of a route that take nothing now.");
  if (figures == nullptr) return;
  const std::vector<std::uint64_t> counts = count_by_route(figures->by_channel, filter_of(status.routes));
  page.metric("waybill_route_backlog_events", Type::gauge, "The backlog by route.");
  for (std::size_t at = 0; at < status.routes.size(); ++at)
    page.sample(static_cast<double>(counts[at]), {{"route", status.routes[at].name}});
  page.metric("waybill_unroutable_events", Type::gauge, "The part of the backlog that no route takes.")
      .sample(static_cast<double>(counts.back()));
}

void write_sources(MetricsPage& page, const std::vector<SourceStatus>& sources) {
  const auto metric = [&](std::string_view name, Type type, auto value_of, std::string_view help) {
    write_each(page.metric(name, type, help), sources, "source", value_of);
  };
  const auto is_up = [](const SourceStatus& source) { return source.trouble.empty(); };
  const auto behind = [](const SourceStatus& source) {
    return std::chrono::duration<double>(source.behind_for).count();
  };
  metric("waybill_source_up", Type::gauge, is_up, "0 while a source takes nothing from its broker or a part of it.");
  metric("waybill_source_lag_seconds", Type::gauge, behind, "How long ago a source had last taken all that waited.");
  metric("waybill_source_events_total", Type::counter, &SourceStatus::taken, "New events that a source has taken.");
  metric("waybill_source_duplicates_total", Type::counter, &SourceStatus::repeated,
         "Events that a source has dropped because they had come before.");
  metric("waybill_source_unreadable_total", Type::counter, &SourceStatus::dead,
         "Messages that gave no event, and are kept as dead events.");
  page.metric("waybill_source_lag_messages", Type::gauge, "Messages that wait for a source, where its broker tells.");
  for (const SourceStatus& source : sources)
    if (source.lag) page.sample(static_cast<double>(*source.lag), {{"source", source.name}});
}

}  // namespace

RelayMonitor::RelayMonitor(const WatchedService& watched, const std::string& listen)
    : watched_(watched), pages_({[this](MetricsPage& page) { write(page); }, {}}, access_to_metrics(listen)) {
  for (const Session& store : watched.stores)
    figures_.push_back(std::make_unique<server::StoreFigures>([&store] { return store.open(OpenMode::read_only); },
                                                              store_file(store.store_url()), store.log()));
  if (listen.empty()) return;
  server_.emplace(
      server_options(listen),
      [this](const HttpRequest& request) {
        if (request.path == "/readyz" && (request.method == "GET" || request.method == "HEAD")) return readiness();
        return pages_.answer(request).value_or(HttpResponse{404, "there are /metrics, /livez and /readyz\n"});
      },
      watched.options.log);
  watched.options.log(LogLevel::info, "metrics and health on port " + std::to_string(server_->port()));
}

// It is ready while any store is, or else one store that is away would have the relay restarted, and hold up the
// others.
HttpResponse RelayMonitor::readiness() const {
  bool is_ready = false;
  std::string problems;
  for (std::size_t at = 0; at < watched_.stores.size(); ++at) {
    const std::string problem = watched_.service.status(at).problem;
    is_ready = is_ready || problem.empty();
    if (!problem.empty()) problems += watched_.stores[at].common.log_prefix + safe_text(problem) + "\n";
  }
  return is_ready ? HttpResponse{200, "ready\n" + problems} : HttpResponse{503, problems};
}

void RelayMonitor::write(MetricsPage& page) const {
  for (std::size_t at = 0; at < watched_.stores.size(); ++at) {
    const StoreStatus status = watched_.service.status(at);
    MetricsPage own;
    watched_.write_counters(at, own);
    if (!status.routes.empty()) {
      own.metric("waybill_relay_ready", Type::gauge, "1 when the relay does its work: /readyz.")
          .sample(status.problem.empty() ? 1 : 0);
      write_routes(own, status, figures_[at]->latest().get());
    }
    if (!status.sources.empty()) write_sources(own, status.sources);
    figures_[at]->write(own);
    add_store_page(page, own, watched_.options.stores[at].name);
  }
}

}  // namespace waybill::cli
