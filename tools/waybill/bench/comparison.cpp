// Runs an A/B benchmark of Waybill ("ours") against the hand-written baseline ("naive"), in alternating turns.

#include "comparison.hpp"

#include <chrono>

#include "interrupt.hpp"
#include "process.hpp"
#include "server.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include "baselines/naive.hpp"
#endif

namespace waybill::bench {
namespace {

/// One side of one round: its connection and the resources that it has used so far.
class TimedLoop {
 public:
  explicit TimedLoop(std::unique_ptr<OutboxLoop> loop) : loop_(std::move(loop)) {}

  void run_turn(const Comparison& comparison, std::span<const NewEvent> events) {
    run_and_measure([&] { comparison.run_turn(*loop_, events); });
    usage_.events += events.size();
  }

  ResourceUsage close() {
    run_and_measure([&] {
      loop_->finish();
      loop_.reset();
    });
    return usage_;
  }

 private:
  void run_and_measure(const std::function<void()>& work) {
    const IoCounters io = io_counters();
    const double cpu = cpu_seconds();
    const auto start = std::chrono::steady_clock::now();
    work();
    usage_.seconds += seconds_since(start);
    usage_.cpu_seconds += cpu_seconds() - cpu;
    const IoCounters after = io_counters();
    usage_.wchar += after.wchar - io.wchar;
    usage_.write_bytes += after.write_bytes - io.write_bytes;
  }

  std::unique_ptr<OutboxLoop> loop_;
  ResourceUsage usage_;
};

std::optional<TimedLoop> naive_side(const Context& context, const std::filesystem::path& file) {
#ifdef WAYBILL_WITH_SQLITE
  if (context.store.is_sqlite()) return TimedLoop(std::make_unique<NaiveLoop>(file, context.full_sync));
#endif
  if (const DatabaseServer* server = context.store.server()) return TimedLoop(server->open_baseline(file));
  return std::nullopt;
}

ComparedStoreFiles create_empty_stores(Context& context) {
  ComparedStoreFiles files{context.new_store("ours"), context.workspace.unique_path("naive")};
#ifdef WAYBILL_WITH_SQLITE
  if (context.store.is_sqlite()) NaiveLoop::create(files.baseline_file);
#endif
  if (DatabaseServer* server = context.store.server()) {
    server->create(files.baseline_file);
    server->create_baseline(files.baseline_file);
  }
  return files;
}

/// Gives both sides the same events in each turn, so that a disk whose speed drifts affects both. The side that goes
/// first changes from turn to turn.
void run_alternating_turns(Context& context, const Comparison& comparison, unsigned round, TimedLoop& ours,
                           std::optional<TimedLoop>& naive) {
  for (std::size_t turn = 0; turn < context.sizes.turns_per_round; ++turn) {
    check_interrupt();
    const std::vector<NewEvent> events = context.generator.next_events(comparison.events_per_turn);
    const bool ours_first = (turn + round) % 2 == 0;
    if (ours_first) ours.run_turn(comparison, events);
    if (naive) naive->run_turn(comparison, events);
    if (!ours_first) ours.run_turn(comparison, events);
  }
}

std::vector<double> values_per_round(const std::vector<RoundResult>& rounds, bool ours,
                                     const std::function<double(const ResourceUsage&)>& get) {
  std::vector<double> list;
  for (const RoundResult& round : rounds) {
    if (ours) list.push_back(get(round.waybill_usage));
    if (!ours && round.baseline_usage) list.push_back(get(*round.baseline_usage));
  }
  return list;
}

std::string cost_note(const Measurement& line) {
  const auto detail = [&line](const std::string& name) {
    for (const auto& [key, value] : line.details)
      if (key == name) return value;
    return 0.0;
  };
  if (!line.baseline_value) return formatted("CPU %.1f us/event", detail("ours_cpu_us_per_event"));
  return formatted("CPU %.1f against %.1f us/event, written %.1f against %.1f KB/event",
                   detail("ours_cpu_us_per_event"), detail("naive_cpu_us_per_event"),
                   detail("ours_wchar_per_event") / 1e3, detail("naive_wchar_per_event") / 1e3);
}

}  // namespace

std::vector<RoundResult> run_rounds(Context& context, const Comparison& comparison) {
  std::vector<RoundResult> rounds;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress(comparison.title + ": round " + std::to_string(round + 1) + " of " +
                     std::to_string(context.rounds));
    const ComparedStoreFiles files = create_empty_stores(context);
    TimedLoop ours(std::make_unique<WaybillLoop>(context.store.open(files.waybill_file)));
    std::optional<TimedLoop> naive = naive_side(context, files.baseline_file);
    run_alternating_turns(context, comparison, round, ours, naive);
    RoundResult result;
    result.waybill_usage = ours.close();
    if (naive) result.baseline_usage = naive->close();
    rounds.push_back(result);
    context.store.remove(files.waybill_file);
    context.store.remove(files.baseline_file);
  }
  return rounds;
}

Measurement measurement_of_rounds(const Comparison& comparison, const std::vector<RoundResult>& rounds) {
  const std::vector<double> ours = values_per_round(rounds, true, &ResourceUsage::rate);
  const std::vector<double> naive = values_per_round(rounds, false, &ResourceUsage::rate);
  Measurement line = naive.empty() ? Measurement{comparison.name, comparison.title, "events/s", median(ours)}
                                   : compare_rates(comparison.name, comparison.title, ours, naive, "naive");
  const auto add = [&](const std::string& name, const std::function<double(const ResourceUsage&)>& get) {
    line.details.emplace_back("ours_" + name, median(values_per_round(rounds, true, get)));
    if (line.baseline_value) line.details.emplace_back("naive_" + name, median(values_per_round(rounds, false, get)));
  };
  add("cpu_us_per_event", [](const ResourceUsage& effort) { return effort.per_event(effort.cpu_seconds * 1e6); });
  add("wchar_per_event",
      [](const ResourceUsage& effort) { return effort.per_event(static_cast<double>(effort.wchar)); });
  add("write_bytes_per_event",
      [](const ResourceUsage& effort) { return effort.per_event(static_cast<double>(effort.write_bytes)); });
  line.note = cost_note(line);
  return line;
}

}  // namespace waybill::bench
