// Measures how soon a relay that keeps each aggregate's events in order finds work after a restart, when many events at
// the front of the table are blocked behind a failed event of their aggregate.

#include <chrono>
#include <stdexcept>

#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kClaimsAfterRestart = 100;

/// Returns the milliseconds of each batch, including the empty claims before it. Settling is not timed.
std::vector<double> batch_claim_times_ms(IEventRepository& store, const ClaimRequest& request) {
  std::vector<double> times;
  for (double waited = 0; times.size() < kClaimsAfterRestart;) {
    check_interrupt();
    const auto start = std::chrono::steady_clock::now();
    const ClaimResult claimed = store.claim(request);
    waited += 1e3 * seconds_since(start);
    if (claimed.events.empty() && !claimed.more)
      throw std::runtime_error("a claim came back empty although events are waiting");
    if (!claimed.events.empty()) times.push_back(std::exchange(waited, 0));
    static_cast<void>(store.settle(delivered_settlements(claimed.events)));
  }
  return times;
}

}  // namespace

void measure_restart(Context& context, const std::string& name, const std::filesystem::path& file) {
  context.progress("ordered claims after a restart");
  for (std::size_t done = 0; done < kClaimsAfterRestart; done += 10)
    static_cast<void>(context.store.open(file)->append(context.generator.next_events(10 * kClaimBatchSize)));
  const ClaimRequest request = ordered_claim_request(kClaimBatchSize);
  const auto start = std::chrono::steady_clock::now();
  const auto store = context.store.open(file);
  const double opening = 1e3 * seconds_since(start);
  const std::vector<double> ordered = batch_claim_times_ms(*store, request);
  const std::vector<double> unordered =
      batch_claim_times_ms(*context.store.open(file), unordered_claim_request(kClaimBatchSize));

  context.add_measurement({name, "first event after a restart", "ms", opening + ordered.front(), below(300)});
  Measurement& later = context.add_measurement(
      {name, "later claims, p50", "ms", median(ordered), at_least(0.33), "against an unordered claim"});
  later.set_baseline_cost(median(unordered), "an unordered claim");
}

}  // namespace waybill::bench
