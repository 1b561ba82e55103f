// The benchmark `views` times the monitoring commands and pages (`who`, `show`, `check`, /metrics and /api/v1/stats) on
// a large backlog. It compares `check` with a plain COUNT(*), and the others with a backlog that is a thousandth the
// size.

#include <unistd.h>

#include <array>
#include <chrono>
#include <stdexcept>

#include "baselines/sqlite_handle.hpp"
#include "loopback.hpp"
#include "measures/fixture.hpp"
#include "measures/measures.hpp"
#include "server.hpp"

namespace waybill::bench {
namespace {

using std::chrono::steady_clock;
using File = std::filesystem::path;
using TimedRun = std::function<double()>;  ///< Does the work once, and returns its seconds.

constexpr std::uint64_t kSmallBacklogEvents = 4000;
constexpr unsigned kRepetitionsPerRound = 10;  // In each round, since a view takes milliseconds.
constexpr int kCheckCriticalExitStatus = 2;

/// A store with one ordered route, which has the most to explain, and nothing but pending events.
struct BacklogStore {
  File file;
  std::string url;
  std::string last_event_no;
};

double seconds_of_command(const Context& context, const BacklogStore& backlog, std::vector<std::string> words,
                          int worst_status = 0) {
  const File errors = context.workspace.folder() / "views-errors";
  words.insert(words.begin(), context.program());
  words.insert(words.end(), {"--quiet", "--store", backlog.url});
  const ProgramRun run = run_program(words, "/dev/null", errors);
  if (run.exit_status > worst_status)
    throw std::runtime_error("waybill " + words[1] + " failed: " + first_line(errors));
  return run.seconds;
}

BacklogStore make_backlog(Context& context, std::uint64_t rows) {
  constexpr std::uint64_t kBytesPerRow = 700;
  context.progress("views: writing " + std::to_string(rows) + " pending rows");
  const File file = context.new_store("views");
  BacklogStore backlog{file, context.store.url_of(file), {}};
  // Draining the empty store saves its ordered route there, which the monitoring commands then report on.
  (void)seconds_of_command(context, backlog, {"relay", "--to", "stdout:", "--drain"});
  if (const DatabaseServer* server = context.store.server()) {
    // Each aggregate has 40 consecutive pending rows. The ids are zero-padded, because rows that come in the order of
    // the aggregates' index are written fastest.
    server->fill(file, {1, rows, "LPAD(CONCAT(n - n % 40), 12, '0')", "0, 0"});
    server->wait_until_idle(file);
  } else {
    context.workspace.require_free_space(kBytesPerRow * rows);
    fill(file, {RowKind::pending, 1, rows});
  }
  backlog.last_event_no = context.store.open(file)->query({}, {1, true, {}, false}).at(0).event_no;
  return backlog;
}

double seconds_of_sql(const Context& context, const File& file, const std::string& sql) {
  if (const DatabaseServer* server = context.store.server()) return server->time_statement(file, sql);
  const Database database = open_database(file);
  const auto start = steady_clock::now();
  execute(database.get(), sql);
  return seconds_since(start);
}

double seconds_of_page(const LoopbackServer& server, const std::string& path) {
  const auto start = steady_clock::now();
  send_requests(server.port(), {"GET " + path + " HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"}, 1);
  return seconds_since(start);
}

/// Returns a server that has finished its first count. Until then it refuses the first page.
std::unique_ptr<LoopbackServer> server_after_first_count(const Context& context, const BacklogStore& backlog) {
  const std::string program = context.program();
  auto server = std::make_unique<LoopbackServer>("waybill serve", [&](const std::string& port) {
    ::execl(program.c_str(), "waybill", "serve", "--quiet", "--upkeep-every", "never", "--store", backlog.url.c_str(),
            "--listen", port.c_str(), nullptr);
    throw std::runtime_error("can't run " + program);
  });
  for (const auto end = steady_clock::now() + kChildTimeout;; interruptible_sleep(std::chrono::milliseconds{100})) {
    try {
      (void)seconds_of_page(*server, "/api/v1/stats");
      return server;
    } catch (const std::runtime_error&) {
      if (steady_clock::now() > end) throw;
    }
  }
}

/// Times both sides in turns, after one turn that warms the caches. `line` gets the results.
void compare_in_turns(Context& context, Measurement line, unsigned turns,
                      const std::array<TimedRun, 2>& ours_and_other) {
  std::array<std::vector<double>, 2> times;
  std::vector<double> ratios;
  context.progress("views: " + line.title);
  for (unsigned turn = 0; turn <= turns; ++turn) {
    check_interrupt();
    const double ours = ours_and_other[0]();
    const double other = ours_and_other[1]();
    if (turn == 0) continue;
    times[0].push_back(1000 * ours);
    times[1].push_back(1000 * other);
    ratios.push_back(other / ours);
  }
  line.waybill_value = median(times[0]);
  line.baseline_value = median(times[1]);
  line.ratio = median_and_range_of(ratios);
  context.add_measurement(std::move(line));
}

/// Compares a view of the large backlog with the same view of the small one.
void compare_backlog_sizes(Context& context, const std::string& title, const std::array<TimedRun, 2>& large_and_small) {
  Measurement line{"views", title, "ms", {}, at_least(0.5), "against 4,000 pending events; at most twice as long"};
  line.baseline_label = "4,000 events";
  compare_in_turns(context, std::move(line), kRepetitionsPerRound * context.rounds, large_and_small);
}

void compare_pages(Context& context, const BacklogStore& large, const BacklogStore& small, const std::string& size) {
  const auto of_large = server_after_first_count(context, large);
  const auto of_small = server_after_first_count(context, small);
  for (const std::string path : {"/api/v1/stats", "/metrics"})
    compare_backlog_sizes(
        context, std::string("GET ").append(path).append(size),
        {[&] { return seconds_of_page(*of_large, path); }, [&] { return seconds_of_page(*of_small, path); }});
}

void compare_check(Context& context, const BacklogStore& large, const std::string& size) {
  const TimedRun check = [&] { return seconds_of_command(context, large, {"check"}, kCheckCriticalExitStatus); };
  for (const auto& [counted, where] :
       {std::pair{"table", ""}, std::pair{"backlog", " WHERE publish_status = 0 AND deleted = 0"}}) {
    const std::string sql = std::string("SELECT COUNT(*) FROM biz_outbox_event") + where;
    Measurement line{"views", "waybill check" + size, "ms", {}, at_least(1 / 1.5)};
    line.note = "against " + sql + "; at most 1.5 times as long";
    line.baseline_label = std::string("COUNT(*) of the ") + counted;
    compare_in_turns(context, std::move(line), context.rounds,
                     {check, [&] { return seconds_of_sql(context, large.file, sql); }});
  }
}

}  // namespace

void measure_monitoring_cost(Context& context) {
  const std::uint64_t rows = context.options.quick ? 40'000 : 4'000'000;
  const std::string size = context.options.quick ? ", 40,000 pending" : ", 4,000,000 pending";
  const BacklogStore small = make_backlog(context, kSmallBacklogEvents);
  const BacklogStore large = make_backlog(context, rows);
  const auto who = [&](const BacklogStore& one) { return seconds_of_command(context, one, {"who"}); };
  const auto show = [&](const BacklogStore& one) {
    return seconds_of_command(context, one, {"show", one.last_event_no});
  };
  compare_pages(context, large, small, size);
  compare_backlog_sizes(context, "waybill who" + size, {[&] { return who(large); }, [&] { return who(small); }});
  compare_backlog_sizes(context, "waybill show" + size, {[&] { return show(large); }, [&] { return show(small); }});
  compare_check(context, large, size);
  context.store.remove(small.file);
  context.store.remove(large.file);
}

}  // namespace waybill::bench
