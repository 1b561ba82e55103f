// A benchmark of how long it takes to claim one batch of events, in a table with many other rows that the claim must
// skip.

#include <chrono>

#include "baselines/naive.hpp"
#include "measures/fixture.hpp"
#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;

constexpr std::size_t kFixtureBatchSize = 1000;

struct ClaimTimes {
  std::vector<double> latencies_ms;
  std::size_t empty_claims_at_start{0};        ///< The empty claims with `more` set before the first event.
  std::optional<double> ms_until_first_event;  ///< The milliseconds of all claims up to the first event.
  std::size_t events{0};
};

/// Claims are timed, settling them is not.
void time_waybill_claims(IEventRepository& repository, const ClaimRequest& request, std::size_t claims,
                         ClaimTimes& times) {
  for (std::size_t i = 0; i < claims; ++i) {
    check_interrupt();
    const auto start = steady_clock::now();
    const ClaimResult claimed = repository.claim(request);
    times.latencies_ms.push_back(1e3 * seconds_since(start));
    times.events += claimed.events.size();
    if (!times.ms_until_first_event) {
      if (claimed.events.empty() && claimed.more) ++times.empty_claims_at_start;
      double sum = 0;
      for (const double one : times.latencies_ms) sum += one;
      if (!claimed.events.empty()) times.ms_until_first_event = sum;
    }
    static_cast<void>(repository.settle(delivered_settlements(claimed.events)));
    if (claimed.events.empty() && !claimed.more) return;
  }
}

void time_baseline_claims(NaiveLoop& loop, std::size_t claims, ClaimTimes& times) {
  for (std::size_t i = 0; i < claims; ++i) {
    check_interrupt();
    const auto start = steady_clock::now();
    const std::vector<NaiveEvent> claimed = loop.claim(kClaimBatchSize);
    times.latencies_ms.push_back(1e3 * seconds_since(start));
    times.events += claimed.size();
    if (!claimed.empty()) loop.settle(claimed);
  }
}

BenchStoreFactory without_sync(const BenchStoreFactory& store) {
  return BenchStoreFactory(with_option(store.url(), "synchronous", "normal"));
}

void report_claim_latency(Context& context, const BenchStoreFactory& store, bool full_sync, std::optional<Goal> goal) {
  const ComparedStoreFiles& files = *context.history_stores;
  ClaimTimes ours;
  ClaimTimes naive;
  std::vector<double> ratios;
  const auto repository = store.open(files.waybill_file);
  NaiveLoop loop(files.baseline_file, {full_sync, false});
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress("claims: round " + std::to_string(round + 1) + " of " + std::to_string(context.rounds));
    ClaimTimes ours_round;
    ClaimTimes naive_round;
    time_waybill_claims(*repository, unordered_claim_request(kClaimBatchSize), context.sizes.claims_per_round,
                        ours_round);
    time_baseline_claims(loop, context.sizes.claims_per_round, naive_round);
    ratios.push_back(median(naive_round.latencies_ms) / median(ours_round.latencies_ms));
    ours.latencies_ms.insert(ours.latencies_ms.end(), ours_round.latencies_ms.begin(), ours_round.latencies_ms.end());
    naive.latencies_ms.insert(naive.latencies_ms.end(), naive_round.latencies_ms.begin(),
                              naive_round.latencies_ms.end());
  }
  const char* title = full_sync ? "claim 100 in a crowd, p50" : "the same, synchronous=normal";
  Measurement& line = context.add_measurement({"claim", title, "ms", median(ours.latencies_ms), goal});
  line.baseline_value = median(naive.latencies_ms);
  line.ratio = median_and_range_of(ratios);
  line.note = percentiles_note(ours.latencies_ms) + "; naive " + percentiles_note(naive.latencies_ms);
  line.details = {{"ours_max_ms", largest(ours.latencies_ms)}, {"naive_max_ms", largest(naive.latencies_ms)}};
}

void flush_batch(IEventRepository& repository, std::vector<NewEvent>& batch) {
  if (batch.empty()) return;
  static_cast<void>(repository.append(batch));
  batch.clear();
  check_interrupt();
}

/// Gives each blocked aggregate a first event that has failed. Half are dead, and half are retried in an hour.
void create_blocking_failed_events(Context& context, IEventRepository& repository) {
  std::vector<NewEvent> batch;
  for (std::size_t i = 0; i < context.sizes.blocked_aggregates; ++i) {
    batch.push_back(context.generator.next_event_of_aggregate("blocked-" + std::to_string(i)));
    if (batch.size() == kFixtureBatchSize) flush_batch(repository, batch);
  }
  flush_batch(repository, batch);
  for (;;) {
    const ClaimResult claimed = repository.claim(unordered_claim_request(kFixtureBatchSize));
    if (claimed.events.empty()) return;
    std::vector<Settlement> outcomes = delivered_settlements(claimed.events);
    for (std::size_t i = 0; i < outcomes.size(); ++i) {
      outcomes[i].command = i % 2 == 0 ? Command::reject : Command::fail;
      outcomes[i].reason = "HTTP 503";
      outcomes[i].next_retry_time = repository.now() + std::chrono::hours(1);
    }
    static_cast<void>(repository.settle(outcomes));
  }
}

/// Fills the store through its API, in a realistic order: first events fail, their followers arrive, then others.
void fill_with_blocked_aggregates(Context& context, const std::filesystem::path& file) {
  // Durability does not matter while building: the file is closed, so checkpointed, before it is measured.
  const auto repository = without_sync(context.store).open(file);
  create_blocking_failed_events(context, *repository);
  std::vector<NewEvent> batch;
  for (std::size_t turn = 0; turn < context.sizes.events_behind_head; ++turn) {
    context.progress("ordered claim: appending followers, turn " + std::to_string(turn + 1) + " of " +
                     std::to_string(context.sizes.events_behind_head));
    for (std::size_t i = 0; i < context.sizes.blocked_aggregates; ++i) {
      batch.push_back(context.generator.next_event_of_aggregate("blocked-" + std::to_string(i)));
      if (batch.size() == kFixtureBatchSize) flush_batch(*repository, batch);
    }
  }
  for (std::size_t i = 0; i < context.sizes.unblocked_events; ++i) {
    batch.push_back(context.generator.next_event());
    if (batch.size() == kFixtureBatchSize) flush_batch(*repository, batch);
  }
  flush_batch(*repository, batch);
}

ClaimTimes time_baseline_ordered_claims(Context& context) {
  context.progress("ordered claim: the hand-written loop");
  const std::filesystem::path file = context.workspace.unique_path("ordered-naive");
  NaiveLoop::create(file);
  const WorkloadSizes& sizes = context.sizes;
  const std::uint64_t followers = sizes.blocked_aggregates * sizes.events_behind_head;
  fill(file, {RowKind::dead_head, 1, sizes.blocked_aggregates, sizes.blocked_aggregates});
  fill(file, {RowKind::behind_dead_head, 1 + sizes.blocked_aggregates, followers, sizes.blocked_aggregates});
  fill(file, {RowKind::pending, 1 + sizes.blocked_aggregates + followers, sizes.unblocked_events});
  ClaimTimes times;
  {
    NaiveLoop loop(file, {context.full_sync, true});
    time_baseline_claims(loop, 5, times);
  }
  remove_database(file);
  return times;
}

/// The first claim starts without a saved cursor, so it is reported apart, and the median is of the later ones.
Measurement ordered_claim_measurement(const ClaimTimes& ours, const ClaimTimes& naive) {
  const std::vector<double> after(ours.latencies_ms.begin() + (ours.latencies_ms.empty() ? 0 : 1),
                                  ours.latencies_ms.end());
  const double first = ours.latencies_ms.empty() ? 0 : ours.latencies_ms.front();
  Measurement line{"ordered", "ordered claim behind blocked ones, p50", "ms", median(after), below(5)};
  line.baseline_value = median(naive.latencies_ms);
  line.note =
      formatted("first %.1f ms; %zu claims empty with more at the start; first event after %.1f ms; later %s", first,
                ours.empty_claims_at_start, ours.ms_until_first_event.value_or(-1), percentiles_note(after).c_str());
  line.details = {{"first_ms", first},
                  {"max_ms", largest(after)},
                  {"empty_with_more", static_cast<double>(ours.empty_claims_at_start)},
                  {"until_first_event_ms", ours.ms_until_first_event.value_or(-1)},
                  {"claims", static_cast<double>(ours.latencies_ms.size())},
                  {"events", static_cast<double>(ours.events)}};
  return line;
}

}  // namespace

void measure_claim(Context& context) {
  static_cast<void>(stores_with_history(context, true));
  report_claim_latency(context, context.store, context.full_sync, below(1));
  if (context.full_sync) report_claim_latency(context, without_sync(context.store), false, std::nullopt);
}

void measure_ordered_claim(Context& context) {
  const WorkloadSizes& sizes = context.sizes;
  context.workspace.require_free_space(
      2'000 * (sizes.blocked_aggregates * (sizes.events_behind_head + 1) + sizes.unblocked_events));
  const std::filesystem::path file = context.new_store("ordered-ours");
  fill_with_blocked_aggregates(context, file);
  sync_file(file);
  ClaimTimes ours;
  {
    // No ordered relay has run on this store yet, so no saved cursor helps this one.
    const auto repository = context.store.open(file);
    const ClaimRequest request = ordered_claim_request(kClaimBatchSize);
    context.progress("ordered claim: ours");
    time_waybill_claims(
        *repository, request,
        2 * (sizes.unblocked_events + sizes.blocked_aggregates * sizes.events_behind_head) / kClaimBatchSize, ours);
  }
  context.add_measurement(ordered_claim_measurement(ours, time_baseline_ordered_claims(context)));
  measure_restart(context, "ordered", file);
  remove_database(file);
}

}  // namespace waybill::bench
