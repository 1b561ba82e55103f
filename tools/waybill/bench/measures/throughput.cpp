// Measures the events per second of the full cycle: append, claim and settle.

#include "comparison.hpp"
#include "measures/measures.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

void append_and_deliver(OutboxLoop& loop, std::span<const NewEvent> events) {
  constexpr std::size_t kBatch = 100;
  for (std::size_t at = 0; at < events.size(); at += kBatch) {
    const auto part = events.subspan(at, std::min(kBatch, events.size() - at));
    loop.append(part);
    deliver_event_count(loop, part.size(), kBatch);
  }
}

}  // namespace

void measure_cycle_100(Context& context) {
  const Comparison comparison{"cycle-100", "full cycle, batch 100", context.sizes.batch_100_events, append_and_deliver};
  Measurement& line = context.add_measurement(measurement_of_rounds(comparison, run_rounds(context, comparison)));
  const DatabaseServer* server = context.store.server();
  if (line.ratio) line.goal = at_least(server != nullptr ? server->cycle_speedup_goal() : 1.1);
}

}  // namespace waybill::bench
