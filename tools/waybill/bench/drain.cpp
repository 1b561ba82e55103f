#include "drain.hpp"

#include <chrono>
#include <stdexcept>

#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {

Route route_to(std::unique_ptr<ITransport> transport) {
  Route route;
  route.name = "bench";
  route.transport = std::move(transport);
  return route;
}

double drain(const Context& context, const std::filesystem::path& file, std::unique_ptr<ITransport> transport) {
  const auto repository = context.store.open(file);
  std::vector<Route> routes;
  routes.push_back(route_to(std::move(transport)));
  RelayOptions options;
  options.claim = claim_request(kRelayBatch);
  NoTelemetry telemetry;
  Relay relay(
      *repository, std::move(routes), options, [] { return 0.0; }, telemetry);
  std::size_t delivered = 0;
  const auto start = std::chrono::steady_clock::now();
  for (;;) {
    check_interrupt();
    const StepResult step = relay.step();
    delivered += step.delivered;
    if (step.released + step.retried + step.rejected > 0)
      throw std::runtime_error("the destination did not take every event");
    if (!step.more && relay.settled()) break;
  }
  return static_cast<double>(delivered) / seconds_since(start);
}

}  // namespace waybill::bench
