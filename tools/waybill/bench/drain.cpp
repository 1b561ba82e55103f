// The benchmark `drain`, which times a relay that delivers a whole backlog, with and without write-once.

#include "drain.hpp"

#include <chrono>
#include <stdexcept>

#include "measures/measures.hpp"
#include "server.hpp"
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

namespace {

/// Each vector has a value for each round. The CPU times are in microseconds per event.
struct DrainRounds {
  std::vector<double> rates;
  std::vector<double> relay_cpu_us;
  std::vector<double> server_cpu_us;
};

void add_drain_round(Context& context, bool write_once, std::uint64_t events, DrainRounds& rounds) {
  const std::filesystem::path file = context.new_store("drain");
  const DatabaseServer* server = context.store.server();
  const auto server_cpu_seconds = [&] {
    return server != nullptr ? server->cpu_seconds_once_idle(file) : std::nullopt;
  };
  const auto each = [events](double seconds) { return seconds * 1e6 / static_cast<double>(events); };
  std::uint64_t done = 0;
  for (WaybillLoop producer(context.store.open(file)); done < events; done += 1000) {
    check_interrupt();
    producer.append(context.generator.next_events(1000));
  }
  const std::optional<double> server_before = server_cpu_seconds();
  const double before = cpu_seconds();
  RunnerOptions options;
  options.overlap = true;
  rounds.rates.push_back(rate_of_drain([&] {
    return run_relay_until_drained(context.store.with_write_once(write_once), file, std::make_unique<NullTransport>(),
                                   options)
        .total;
  }));
  rounds.relay_cpu_us.push_back(each(cpu_seconds() - before));
  if (const std::optional<double> after = server_cpu_seconds(); after && server_before)
    rounds.server_cpu_us.push_back(each(*after - *server_before));
  context.store.remove(file);
}

}  // namespace

void measure_drain(Context& context) {
  const std::uint64_t events = context.sizes.drain_events / 10;
  DrainRounds usual;
  DrainRounds once;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("drain: round " + std::to_string(round + 1));
    add_drain_round(context, false, events, usual);
    add_drain_round(context, true, events, once);
  }
  context.add_measurement(compare_rates(
      "drain", "relay --overlap --write-once", once.rates, usual.rates, "--write-once=false", {},
      "against the same with --write-once=false; " + std::to_string(events) + " events, until all rows are written"));
  const auto add_cpu = [&](const char* title, const std::vector<double>& with, const std::vector<double>& without) {
    Measurement& line = context.add_measurement({"drain", title, "us/event"});
    if (with.empty() || without.empty()) {
      line.note = "can't tell: the server's process is not on this machine, or can't be read";
      return;
    }
    line.waybill_value = median(with);
    line.set_baseline_cost(median(without), "--write-once=false");
  };
  add_cpu("the relay's CPU for it", once.relay_cpu_us, usual.relay_cpu_us);
  if (context.store.server() != nullptr) add_cpu("the server's CPU for it", once.server_cpu_us, usual.server_cpu_us);
}

}  // namespace waybill::bench
