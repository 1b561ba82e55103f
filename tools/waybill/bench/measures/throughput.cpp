// Measures the events per second of appending, of claiming and settling, and of the full cycle.

#include "comparison.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include "measures/fixture.hpp"
#endif
#include "measures/measures.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

void append_in_batches(OutboxLoop& loop, std::span<const NewEvent> events, std::size_t batch) {
  for (std::size_t at = 0; at < events.size(); at += batch)
    loop.append(events.subspan(at, std::min(batch, events.size() - at)));
}

void append_and_deliver(OutboxLoop& loop, std::span<const NewEvent> events, std::size_t batch) {
  for (std::size_t at = 0; at < events.size(); at += batch) {
    const auto part = events.subspan(at, std::min(batch, events.size() - at));
    loop.append(part);
    deliver_event_count(loop, part.size(), batch);
  }
}

/// Returns a comparison in which each turn calls `work` with `events` events and the size of a batch.
Comparison batched_comparison(const char* name, const char* title, std::size_t events, std::size_t batch,
                              decltype(&append_and_deliver) work) {
  return {name, title, events, [=](OutboxLoop& loop, std::span<const NewEvent> list) { work(loop, list, batch); }};
}

void run_and_report(Context& context, const Comparison& comparison, std::optional<double> goal) {
  const std::vector<RoundResult> rounds = run_rounds(context, comparison);
  Measurement& line = context.add_measurement(measurement_of_rounds(comparison, rounds));
  if (goal && line.ratio) line.goal = at_least(*goal);
  context.rounds_by_comparison[comparison.name] = rounds;
}

void report_bytes_written(Context& context, const std::string& comparison, const std::string& what) {
  const std::vector<RoundResult>& rounds = context.rounds_by_comparison.at(comparison);
  if (rounds.empty() || !rounds.front().baseline_usage) return;
  const auto add = [&](const std::string& kind, std::uint64_t ResourceUsage::*counter) {
    const auto per_event = [&](const ResourceUsage& effort) {
      return effort.per_event(static_cast<double>(effort.*counter));
    };
    std::vector<double> ours;
    std::vector<double> naive;
    std::vector<double> ratios;
    for (const RoundResult& round : rounds) {
      ours.push_back(per_event(round.waybill_usage));
      naive.push_back(per_event(*round.baseline_usage));
      if (ours.back() > 0) ratios.push_back(naive.back() / ours.back());
    }
    Measurement& line = context.add_measurement({"bytes", "bytes " + kind + ", " + what, "B/event", median(ours)});
    line.baseline_value = median(naive);
    if (!ratios.empty()) line.ratio = median_and_range_of(ratios);
  };
  add("written", &ResourceUsage::wchar);
  add("to disk", &ResourceUsage::write_bytes);
}

}  // namespace

void measure_append_1(Context& context) {
  const std::optional<double> goal = context.store.is_sqlite() ? std::optional(0.85) : std::nullopt;
  run_and_report(context,
                 batched_comparison("append-1", "append 1", context.sizes.append_1_events, 1, append_in_batches), goal);
}

void measure_append_100(Context& context) {
  run_and_report(context,
                 batched_comparison("append-100", "append 100", context.sizes.batch_100_events, 100, append_in_batches),
                 std::nullopt);
}

void measure_claim_settle(Context& context) {
  Comparison comparison{"claim-settle", "claim + settle 100, from a backlog", context.sizes.batch_100_events};
  const std::size_t backlog = context.sizes.batch_100_events * context.sizes.turns_per_round;
  comparison.prepare = [backlog](OutboxLoop& loop) {
    append_in_batches(loop, EventGenerator(1, 2).next_events(backlog), 1000);
  };
  comparison.run_turn = [](OutboxLoop& loop, std::span<const NewEvent> list) {
    deliver_event_count(loop, list.size(), 100);
  };
  run_and_report(context, comparison, std::nullopt);
}

void measure_cycle_100(Context& context) {
  const DatabaseServer* server = context.store.server();
  run_and_report(
      context,
      batched_comparison("cycle-100", "full cycle, batch 100", context.sizes.batch_100_events, 100, append_and_deliver),
      server != nullptr ? server->cycle_speedup_goal() : 1.1);
}

void measure_cycle_1000(Context& context) {
  run_and_report(context,
                 batched_comparison("cycle-1000", "full cycle, batch 1000", context.sizes.batch_1000_events, 1000,
                                    append_and_deliver),
                 std::nullopt);
}

#ifdef WAYBILL_WITH_SQLITE
void measure_cycle_with_history(Context& context) {
  Comparison comparison = batched_comparison("history", "full cycle, batch 100, long history",
                                             context.sizes.batch_100_events, 100, append_and_deliver);
  comparison.files = stores_with_history(context, false);
  run_and_report(context, comparison, 2.5);
  context.report.measurements.back().note +=
      ", beside " + std::to_string(context.sizes.finished_rows) + " finished rows";
}
#endif

void measure_bytes_written(Context& context) {
  if (context.rounds_by_comparison.count("append-1") == 0) measure_append_1(context);
  if (context.rounds_by_comparison.count("cycle-100") == 0) measure_cycle_100(context);
  report_bytes_written(context, "append-1", "append 1");
  report_bytes_written(context, "cycle-100", "full cycle 100");
}

}  // namespace waybill::bench
