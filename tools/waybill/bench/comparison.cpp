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
class ComparedSide {
 public:
  using Open = std::function<std::shared_ptr<Loop>()>;
  explicit ComparedSide(Open open) : open_(std::move(open)) {}

  void prepare(const std::function<void(Loop&)>& work) {
    if (!work) return;
    const std::shared_ptr<Loop> loop = open_();
    work(*loop);
    loop->finish();
  }
  void open() { loop_ = open_(); }

  void turn(const Comparison& comparison, std::span<const NewEvent> events) {
    timed([&] { comparison.turn(*loop_, events); });
    effort_.events += events.size();
  }

  Effort close() {
    timed([&] {
      loop_->finish();
      loop_.reset();
    });
    return effort_;
  }

 private:
  void timed(const std::function<void()>& work) {
    const IoCounters io = io_counters();
    const double cpu = cpu_seconds();
    const auto start = std::chrono::steady_clock::now();
    work();
    effort_.seconds += seconds_since(start);
    effort_.cpu_seconds += cpu_seconds() - cpu;
    const IoCounters after = io_counters();
    effort_.wchar += after.wchar - io.wchar;
    effort_.write_bytes += after.write_bytes - io.write_bytes;
  }

  Open open_;
  std::shared_ptr<Loop> loop_;
  Effort effort_;
};

/// Keeps a memory store alive between the connection that prepares and the one that is timed.
ComparedSide::Open waybill_loop_opener(const Context& context, const std::filesystem::path& file) {
  if (context.store.is_sqlite() || context.store.server() != nullptr)
    return [&context, file] { return std::make_unique<OurLoop>(context.store.open(file)); };
  return [kept = std::make_shared<OurLoop>(context.store.open(file))] { return kept; };
}

std::optional<ComparedSide> naive_side(const Context& context, const std::filesystem::path& file) {
#ifdef WAYBILL_WITH_SQLITE
  if (context.store.is_sqlite())
    return ComparedSide([file, full = context.full_sync] {
      return std::make_unique<NaiveLoop>(file, NaiveOptions{full, false});
    });
#endif
  if (const Server* server = context.store.server())
    return ComparedSide([server, file] { return server->open_baseline(file); });
  return std::nullopt;
}

History fresh_files(Context& context) {
  History files{context.new_store("ours"), context.workspace.fresh("naive")};
#ifdef WAYBILL_WITH_SQLITE
  if (context.store.is_sqlite()) NaiveLoop::create(files.naive);
#endif
  if (Server* server = context.store.server()) {
    server->create(files.naive);
    server->create_baseline(files.naive);
  }
  return files;
}

void take_turns(Context& context, const Comparison& comparison, unsigned round, ComparedSide& ours,
                std::optional<ComparedSide>& naive) {
  for (std::size_t turn = 0; turn < context.sizes.chunks; ++turn) {
    check_interrupt();
    const std::vector<NewEvent> events = context.samples.many(comparison.events_per_turn);
    const bool ours_first = (turn + round) % 2 == 0;
    if (ours_first) ours.turn(comparison, events);
    if (naive) naive->turn(comparison, events);
    if (!ours_first) ours.turn(comparison, events);
  }
}

std::vector<double> values_per_round(const std::vector<Round>& rounds, bool ours,
                                     const std::function<double(const Effort&)>& get) {
  std::vector<double> list;
  for (const Round& round : rounds) {
    if (ours) list.push_back(get(round.ours));
    if (!ours && round.naive) list.push_back(get(*round.naive));
  }
  return list;
}

std::string cost_note(const Measurement& line) {
  const auto detail = [&line](const std::string& name) {
    for (const auto& [key, value] : line.details)
      if (key == name) return value;
    return 0.0;
  };
  if (!line.other) return formatted("CPU %.1f us/event", detail("ours_cpu_us_per_event"));
  return formatted("CPU %.1f against %.1f us/event, written %.1f against %.1f KB/event",
                   detail("ours_cpu_us_per_event"), detail("naive_cpu_us_per_event"),
                   detail("ours_wchar_per_event") / 1e3, detail("naive_wchar_per_event") / 1e3);
}

}  // namespace

std::vector<Round> run_rounds(Context& context, const Comparison& comparison) {
  std::vector<Round> rounds;
  for (unsigned round = 0; round < context.rounds; ++round) {
    context.progress(comparison.title + ": round " + std::to_string(round + 1) + " of " +
                     std::to_string(context.rounds));
    const History files = comparison.files ? *comparison.files : fresh_files(context);
    ComparedSide ours(waybill_loop_opener(context, files.ours));
    std::optional<ComparedSide> naive = naive_side(context, files.naive);
    ours.prepare(comparison.prepare);
    if (naive) naive->prepare(comparison.prepare);
    ours.open();
    if (naive) naive->open();
    take_turns(context, comparison, round, ours, naive);
    Round result;
    result.ours = ours.close();
    if (naive) result.naive = naive->close();
    rounds.push_back(result);
    if (comparison.files) continue;
    context.store.remove(files.ours);
    context.store.remove(files.naive);
  }
  return rounds;
}

Measurement measurement_of_rounds(const Comparison& comparison, const std::vector<Round>& rounds) {
  const std::vector<double> ours = values_per_round(rounds, true, &Effort::rate);
  const std::vector<double> naive = values_per_round(rounds, false, &Effort::rate);
  Measurement line = naive.empty() ? Measurement{comparison.name, comparison.title, "events/s", median(ours)}
                                   : compare_rates(comparison.name, comparison.title, ours, naive, "naive");
  const auto add = [&](const std::string& name, const std::function<double(const Effort&)>& get) {
    line.details.emplace_back("ours_" + name, median(values_per_round(rounds, true, get)));
    if (line.other) line.details.emplace_back("naive_" + name, median(values_per_round(rounds, false, get)));
  };
  add("cpu_us_per_event", [](const Effort& effort) { return effort.per_event(effort.cpu_seconds * 1e6); });
  add("wchar_per_event", [](const Effort& effort) { return effort.per_event(static_cast<double>(effort.wchar)); });
  add("write_bytes_per_event",
      [](const Effort& effort) { return effort.per_event(static_cast<double>(effort.write_bytes)); });
  line.note = cost_note(line);
  return line;
}

}  // namespace waybill::bench
