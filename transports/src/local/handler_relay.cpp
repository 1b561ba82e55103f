// HandlerRelay, which delivers events to C++ functions. It is a thin wrapper around a RelayService with one route.

#include "waybill/transports/handler_relay.hpp"

#include <cstdio>
#include <stop_token>
#include <utility>

#include "core/internal/threads.hpp"
#include "waybill/relay_service.hpp"

namespace waybill {
namespace {

/// The service has one route and no subscriptions. It does maintenance only for the store's rules of retention.
std::unique_ptr<RelayService> make_handler_relay_service(const Store& store, const HandlerRelayOptions& given,
                                                         const std::shared_ptr<const HandlerMap>& handlers) {
  if (handlers->empty()) throw ConfigError("a relay without handlers would deliver nothing; call on() first");
  ServiceOptions options;
  options.stores.push_back(
      {.store = store, .routes = {{RoutePattern::parse(given.pattern), "handler:"}}, .telemetry = given.telemetry});
  options.maintenance.only_for_retention = true;
  options.workers = given.workers;
  options.batch = given.batch;
  options.lease = given.lease;
  options.ordering = given.ordering;
  options.dead_head = given.dead_head;
  options.retry = given.retry;
  options.warn_of_unroutable = false;
  options.log = given.log;
  Connectors connectors;
  connectors.open_route = [handlers](const std::string&, const OpenContext&) {
    return make_handler_transport(handlers);
  };
  connectors.event_types_of = [handlers](const std::string&) { return handlers->event_types(); };
  return std::make_unique<RelayService>(std::move(options), std::move(connectors));
}

}  // namespace

void warn_on_stderr(LogLevel level, std::string_view line) {
  if (level != LogLevel::info) std::fprintf(stderr, "waybill: %s\n", std::string(line).c_str());
}

HandlerRelay::HandlerRelay(Store store, HandlerRelayOptions options)
    : store_(std::move(store)), options_(std::move(options)) {}

HandlerRelay& HandlerRelay::on(const std::string& event_type, HandlerMap::Handler handler) {
  // Each running service holds a reference to the handlers.
  if (handlers_.use_count() > 1)
    throw ConfigError("the relay runs: add the handler for '" + event_type + "' before start()");
  handlers_->add(event_type, std::move(handler));
  return *this;
}

RunSummary HandlerRelay::drain() const {
  return make_handler_relay_service(store_, options_, handlers_)->drain().summary;
}

std::jthread HandlerRelay::start() const {
  std::unique_ptr<RelayService> opened = make_handler_relay_service(store_, options_, handlers_);
  opened->open();
  return detail::start_thread<std::jthread>([opened = std::move(opened)](const std::stop_token& token) mutable {
    // The thread owns the service, so that the handlers are released before a join ends.
    const std::unique_ptr<RelayService> service = std::move(opened);
    const std::stop_callback on_stop(token, [&] { service->stop(); });
    service->run();
  });
}

}  // namespace waybill
