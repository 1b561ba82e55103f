// Measures `waybill relay --drain` into a file against the store's own rate of claiming and settling.

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <stdexcept>

#include "measures/fixture.hpp"
#include "measures/measures.hpp"

namespace waybill::bench {
namespace {

std::uint64_t lines_in(const std::filesystem::path& file) {
  std::ifstream stream(file, std::ios::binary);
  std::array<char, 65536> block{};
  std::uint64_t lines = 0;
  while (stream.read(block.data(), block.size()) || stream.gcount() > 0)
    lines += static_cast<std::uint64_t>(std::count(block.data(), block.data() + stream.gcount(), '\n'));
  return lines;
}

/// Returns the events per second of claiming and settling without any delivery.
double rate_without_delivery(Context& context, const std::filesystem::path& file, std::uint64_t events) {
  context.progress("relay: the store's own claim and settle rate");
  WaybillLoop loop(context.store.open(file));
  const auto start = std::chrono::steady_clock::now();
  deliver_event_count(loop, events, kClaimBatchSize);
  loop.finish();
  return static_cast<double>(events) / seconds_since(start);
}

ProgramRun run_drain_command(Context& context, const std::filesystem::path& file, std::uint64_t events) {
  context.progress("relay: waybill relay --drain");
  const std::filesystem::path output = context.workspace.folder() / "relay-out.ndjson";
  const std::filesystem::path errors = context.workspace.folder() / "relay-errors.txt";
  const ProgramRun run = run_program(
      {context.program(), "relay", "--store", context.store.url_of(file), "--to", "stdout:", "--drain", "--overlap",
       "--owner", unordered_claim_request(kClaimBatchSize).owner, "--batch", std::to_string(kClaimBatchSize)},
      output, errors);
  if (run.exit_status != 0)
    throw std::runtime_error("waybill relay ended with status " + std::to_string(run.exit_status) + ": " +
                             first_line(errors));
  const std::uint64_t lines = lines_in(output);
  if (lines != events)
    throw std::runtime_error("waybill relay wrote " + std::to_string(lines) + " lines for " + std::to_string(events) +
                             " events");
  std::filesystem::remove(output);
  return run;
}

}  // namespace

void measure_relay(Context& context) {
  const std::uint64_t events = context.sizes.drain_events;
  context.workspace.require_free_space(events * 3'000);
  const std::filesystem::path file = context.new_store("relay");
  context.store.use_unordered_claims(file);
  const std::filesystem::path own = context.workspace.unique_path("relay-own");
  context.progress("relay: writing " + std::to_string(events) + " pending rows");
  fill(file, {RowKind::pending, 1, events});
  copy_database(file, own);
  // The baseline is measured before and after, because the disk's speed drifts.
  const IoCounters unwritten = io_counters();
  const double before = rate_without_delivery(context, own, events / 4);
  const std::uint64_t written = io_counters().wchar - unwritten.wchar;
  const ProgramRun run = run_drain_command(context, file, events);
  const double after = rate_without_delivery(context, own, events / 4);
  remove_database(file);
  remove_database(own);

  const double rate = static_cast<double>(events) / run.seconds;
  Measurement& line = context.add_measurement(
      {"relay", "relay --overlap to a file, unordered claims", "events/s", rate, at_least(0.9)});
  // The harmonic mean is the rate over both baseline runs together, since they have the same number of events.
  line.baseline_value = 2 / (1 / before + 1 / after);
  line.baseline_label = "the store's own claim and settle rate, before and after";
  line.ratio =
      MedianAndRange{rate / *line.baseline_value, rate / std::max(before, after), rate / std::min(before, after)};
  line.note =
      std::to_string(events) + formatted(" events, against the store's own claim and settle rate; CPU %.1f us/event",
                                         run.cpu_seconds * 1e6 / static_cast<double>(events));
  line.details = {{"own_rate_before", before}, {"own_rate_after", after}, {"cpu_seconds", run.cpu_seconds}};

  // `written` was counted over a quarter of the events.
  const double bytes = 4 * static_cast<double>(written) / static_cast<double>(events);
  context.add_measurement({"relay", "bytes that claim and settle write", "B/event", bytes, below(1200)});
  context.add_measurement(
      {"relay", "its peak memory (RSS)", "MB", static_cast<double>(run.peak_rss_bytes) / 1e6, below(64)});
}

}  // namespace waybill::bench
