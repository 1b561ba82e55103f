// A program with a relay and a handler of its own, made to be killed: prints the number of each event it is handed.
// usage: waybill_crash_handlers STORE-URL OWNER

#include <unistd.h>

#include <cstdio>
#include <exception>
#include <string>

#include "waybill/backends/builtin.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/builtin.hpp"

namespace {

void print_number(const waybill::Event& event) {
  const std::string line = event.event_no + "\n";
  if (::write(STDOUT_FILENO, line.data(), line.size()) < 0) throw std::runtime_error("standard output is gone");
}

int deliver(const std::string& url, const std::string& owner) {
  waybill::BackendRegistry stores("store");
  waybill::register_builtin_backends(stores);
  const auto handlers = std::make_shared<waybill::HandlerMap>();
  handlers->add("*", print_number);
  waybill::TransportRegistry transports("transport");
  waybill::register_builtin_transports(transports, handlers);
  waybill::RunnerOptions options;
  options.relay.claim.owner = owner;
  options.relay.claim.limit = 10;
  options.relay.claim.ordering = waybill::Ordering::aggregate;
  options.relay.claim.lease = std::chrono::seconds{1};
  options.relay.delivery_budget = std::chrono::milliseconds{600};
  waybill::NoTelemetry telemetry;
  waybill::RelayRunner runner([&] { return stores.open(url); },
                              [&](std::size_t) {
                                std::vector<waybill::Route> routes;
                                routes.push_back({waybill::RoutePattern{}, "handler:", transports.open("handler:")});
                                return routes;
                              },
                              options, telemetry);
  const waybill::StopOnSignals signals([&](int) { runner.stop(); });
  return runner.run().stuck ? 1 : 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  try {
    return deliver(argv[1], argv[2]);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "waybill_crash_handlers: %s\n", error.what());
    return 1;
  }
}
