// Times a relay that delivers a whole backlog.

#include "drain.hpp"

#include <chrono>
#include <stdexcept>

#include "interrupt.hpp"
#include "process.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::bench {

Route route_to(std::unique_ptr<ITransport> transport) {
  Route route;
  route.name = "bench";
  route.transport = std::move(transport);
  return route;
}

RunSummary run_relay_until_drained(const BenchStoreFactory& store, const std::filesystem::path& file,
                                   std::unique_ptr<ITransport> transport, RunnerOptions options) {
  options.drain = true;
  if (options.relay.claim.owner.empty()) options.relay.claim = ordered_claim_request(kRelayBatchSize);
  RelayRunner* running = nullptr;
  options.on_activity = [&running] {
    if (interrupted()) running->stop();
  };
  const auto open_routes = [&](std::size_t) {
    std::vector<Route> routes;
    routes.push_back(route_to(std::move(transport)));
    return routes;
  };
  NoTelemetry telemetry;
  RelayRunner runner([&] { return store.open(file); }, open_routes, options, telemetry);
  running = &runner;
  return runner.run();
}

namespace {

double rate_of_drain(const std::function<StepResult()>& run) {
  const auto start = std::chrono::steady_clock::now();
  const StepResult total = run();
  const double seconds = seconds_since(start);
  check_interrupt();
  if (total.released + total.retried + total.rejected > 0)
    throw std::runtime_error("the destination did not take every event");
  return static_cast<double>(total.delivered) / seconds;
}

}  // namespace

/// Drains the store as `waybill relay --drain` does, with the settings that the store itself holds (its "rules") and
/// without maintenance. The URL `bench:` is a placeholder, for which the connector returns `transport`.
double drain_rate_with_store_rules(const BenchStoreFactory& store, const std::filesystem::path& file,
                                   std::unique_ptr<ITransport> transport) {
  RelayService relay(
      {.stores = {{open_store(store.url_of(file)), {{.url = "bench:"}}}}, .maintenance = {.every = Duration{0}}},
      {[&](const std::string&, const OpenContext&) { return std::move(transport); }});
  relay.open(RelayService::Until::drained);
  return rate_of_drain([&] { return relay.drain().summary.total; });
}

double drain_rate_to_null_transport(const Context& context, const std::filesystem::path& file) {
  return drain_rate_with_store_rules(context.store, file, std::make_unique<NullTransport>());
}

}  // namespace waybill::bench
