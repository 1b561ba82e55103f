// Measures the events per second of appending, of claiming and settling, and of the full cycle.

#include "comparison.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include "measures/fixture.hpp"
#endif
#include "measures/measures.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

void append_in_batches(Loop& loop, std::span<const NewEvent> events, std::size_t batch) {
  for (std::size_t at = 0; at < events.size(); at += batch)
    loop.append(events.subspan(at, std::min(batch, events.size() - at)));
}

void cycle(Loop& loop, std::span<const NewEvent> events, std::size_t batch) {
  for (std::size_t at = 0; at < events.size(); at += batch) {
    const auto part = events.subspan(at, std::min(batch, events.size() - at));
    loop.append(part);
    deliver_exactly(loop, part.size(), batch);
  }
}

/// Returns a comparison in which each turn calls `work` with `events` events and the size of a batch.
Comparison batched(const char* name, const char* title, std::size_t events, std::size_t batch, decltype(&cycle) work) {
  return {name, title, events, [=](Loop& loop, std::span<const NewEvent> list) { work(loop, list, batch); }};
}

void report(Context& context, const Comparison& comparison, std::optional<double> goal) {
  const std::vector<Round> rounds = run_rounds(context, comparison);
  Measurement& line = context.add(measurement_of_rounds(comparison, rounds));
  if (goal && line.ratio) line.goal = at_least(*goal);
  context.compared[comparison.name] = rounds;
}

void add_bytes(Context& context, const std::string& comparison, const std::string& what) {
  const std::vector<Round>& rounds = context.compared.at(comparison);
  if (rounds.empty() || !rounds.front().naive) return;
  const auto add = [&](const std::string& kind, std::uint64_t Effort::*counter) {
    const auto per_event = [&](const Effort& effort) { return effort.per_event(static_cast<double>(effort.*counter)); };
    std::vector<double> ours;
    std::vector<double> naive;
    std::vector<double> ratios;
    for (const Round& round : rounds) {
      ours.push_back(per_event(round.ours));
      naive.push_back(per_event(*round.naive));
      if (ours.back() > 0) ratios.push_back(naive.back() / ours.back());
    }
    Measurement& line = context.add({"bytes", "bytes " + kind + ", " + what, "B/event", median(ours)});
    line.other = median(naive);
    if (!ratios.empty()) line.ratio = spread_of(ratios);
  };
  add("written", &Effort::wchar);
  add("to disk", &Effort::write_bytes);
}

}  // namespace

void measure_append_1(Context& context) {
  const std::optional<double> goal = context.store.is_sqlite() ? std::optional(0.85) : std::nullopt;
  report(context, batched("append-1", "append 1", context.sizes.append_1, 1, append_in_batches), goal);
}

void measure_append_100(Context& context) {
  report(context, batched("append-100", "append 100", context.sizes.batch_100, 100, append_in_batches), std::nullopt);
}

void measure_claim_settle(Context& context) {
  Comparison comparison{"claim-settle", "claim + settle 100, from a backlog", context.sizes.batch_100};
  const std::size_t backlog = context.sizes.batch_100 * context.sizes.chunks;
  comparison.prepare = [backlog](Loop& loop) { append_in_batches(loop, Samples(1, 2).many(backlog), 1000); };
  comparison.turn = [](Loop& loop, std::span<const NewEvent> list) { deliver_exactly(loop, list.size(), 100); };
  report(context, comparison, std::nullopt);
}

void measure_cycle_100(Context& context) {
  const Server* server = context.store.server();
  report(context, batched("cycle-100", "full cycle, batch 100", context.sizes.batch_100, 100, cycle),
         server != nullptr ? server->cycle_goal() : 1.1);
}

void measure_cycle_1000(Context& context) {
  report(context, batched("cycle-1000", "full cycle, batch 1000", context.sizes.batch_1000, 1000, cycle), std::nullopt);
}

#ifdef WAYBILL_WITH_SQLITE
void measure_history(Context& context) {
  Comparison comparison =
      batched("history", "full cycle, batch 100, long history", context.sizes.batch_100, 100, cycle);
  comparison.files = history_of(context, false);
  report(context, comparison, 2.5);
  context.report.measurements.back().note += ", beside " + std::to_string(context.sizes.finished) + " finished rows";
}
#endif

void measure_bytes(Context& context) {
  if (context.compared.count("append-1") == 0) measure_append_1(context);
  if (context.compared.count("cycle-100") == 0) measure_cycle_100(context);
  add_bytes(context, "append-1", "append 1");
  add_bytes(context, "cycle-100", "full cycle 100");
}

}  // namespace waybill::bench
