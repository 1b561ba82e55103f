// The verb `waybill rollup`, which updates the daily counts that `waybill stats --daily` shows.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <thread>

#include "config/arguments.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRollupExamples =
    R"(Counts events by the day they were created (UTC), type and status, into the table biz_event_stat. Archived and
purged events stay in their day's counts. The command reads every event, and writes only the days that have changed.
A relay's maintenance keeps the same counts, and reads far less for it.

Examples:
  waybill rollup --store sqlite:events.db
  waybill rollup --store sqlite:events.db && waybill stats --store sqlite:events.db --daily --since 7d
  waybill rollup --store mysql://app@db.example/shop --batch 5 --pause 50ms)";

struct RollupOptions {
  std::size_t days_per_batch{30};
  Duration pause_between_batches{0};
};

int run(const RollupOptions& options, const Session& session) {
  const auto repository = session.open(OpenMode::read_write);
  const bool progress = ::isatty(STDERR_FILENO) == 1 && !session.common.quiet;
  std::size_t total = 0;
  for (bool more = true; more;) {
    const RollupResult result = repository->rollup(options.days_per_batch);
    total += result.days;
    more = result.more;
    if (progress) std::fprintf(stderr, "\rrollup: %zu days\x1b[K\r", total);
    if (more && options.pause_between_batches > Duration{0})
      std::this_thread::sleep_for(options.pause_between_batches);  // leaves room for the relays
  }
  if (session.common.json)
    print_line(object_text({{"days", total}}));
  else
    print_line(counted(total, "day") + " rolled up");
  return kDone;
}

}  // namespace

Action define_rollup(CLI::App& app, Session& session) {
  const auto options = std::make_shared<RollupOptions>();
  add_count(app, "--batch", options->days_per_batch, "days in one transaction", {1, 100000});
  add_duration(app, "--pause", options->pause_between_batches, "wait between two transactions",
               {Duration{0}, std::chrono::hours{1}});
  app.footer(kRollupExamples);
  return [options, &session] { return run(*options, session); };
}

}  // namespace waybill::cli
