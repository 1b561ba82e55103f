#include "waybill/transports/handler_relay.hpp"

#include <cstdio>
#include <stop_token>
#include <utility>
#include <vector>

#include "waybill/owner.hpp"

namespace waybill {
namespace {

RelayRunner::OpenRoutes route_to_handlers(const std::shared_ptr<const HandlerMap>& handlers,
                                          const HandlerRelayOptions& options) {
  return [handlers, pattern = RoutePattern::parse(options.pattern), retry = options.retry,
          gate = std::make_shared<Gate>()](std::size_t) {
    std::vector<Route> routes;
    routes.push_back({pattern, pattern.to_string() + "=handler:", make_handler_transport(handlers), retry, gate});
    return routes;
  };
}

}  // namespace

void warn_on_stderr(LogLevel level, std::string_view line) {
  if (level != LogLevel::info) std::fprintf(stderr, "waybill: %s\n", std::string(line).c_str());
}

HandlerRelay::HandlerRelay(Store store, HandlerRelayOptions options)
    : store_(std::move(store)), options_(std::move(options)) {
  if (!options_.telemetry) options_.telemetry = std::make_shared<NoTelemetry>();
}

HandlerRelay& HandlerRelay::on(const std::string& event_type, HandlerMap::Handler handler) {
  if (handlers_.use_count() > 1)
    throw ConfigError("the relay runs: add the handler for '" + event_type + "' before start()");
  handlers_->add(event_type, std::move(handler));
  return *this;
}

RunSummary HandlerRelay::drain() const { return open({.relay = {}, .drain = true})->run(); }

std::jthread HandlerRelay::start() const {
  return std::jthread([telemetry = options_.telemetry, opened = open({})](const std::stop_token& token) mutable {
    const std::unique_ptr<RelayRunner> runner = std::move(opened);  // ends before the telemetry that it borrows
    const std::stop_callback on_stop(token, [&] { runner->stop(); });
    (void)runner->run();
  });
}

std::unique_ptr<RelayRunner> HandlerRelay::open(RunnerOptions options) const {
  if (handlers_->empty()) throw ConfigError("a relay without handlers would make every event dead; call on() first");
  options.workers = {options_.workers};
  options.relay.claim.owner = unique_owner();
  options.relay.claim.limit = options_.batch;
  options.relay.claim.lease = options_.lease;
  options.relay.claim.ordering = options_.ordering;
  options.relay.claim.dead_head = options_.dead_head;
  options.relay.delivery_budget = options_.lease * 2 / 3;
  auto runner = std::make_unique<RelayRunner>([store = store_] { return store.connect(); },
                                              route_to_handlers(handlers_, options_), std::move(options),
                                              *options_.telemetry, options_.log);
  runner->open();
  return runner;
}

}  // namespace waybill
