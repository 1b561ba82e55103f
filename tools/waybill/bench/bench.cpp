// The driver of `waybill bench`: the table of all benchmarks ("measures"), the choice among them, and the run.

#include "bench.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <fstream>
#include <ostream>
#include <sstream>
#include <thread>

#include "context.hpp"
#include "interrupt.hpp"
#include "measures/measures.hpp"
#include "server.hpp"
#ifdef WAYBILL_WITH_SQLITE
#include <sqlite3.h>

#include "waybill/backends/sqlite.hpp"
#endif

namespace waybill::bench {
namespace {

struct Benchmark {
  BenchmarkInfo info;
  void (*run)(Context&);
  /// The schemes of the stores that it runs on, as a message names them. Empty means every store.
  std::string_view schemes{};
  bool only_when_named{false};
};

constexpr std::string_view kSqliteScheme = "sqlite:";

constexpr Benchmark kBenchmarks[] = {
    {{"cycle-100", "append, claim and acknowledge, 100 at a time"}, measure_cycle_100},
#ifdef WAYBILL_WITH_HTTP
    {{"http", "HTTP to nginx versus bare libcurl, and in batches"}, measure_http},
#endif
#ifdef WAYBILL_WITH_SQLITE
    {{"steady", "write, deliver, count and purge at once, behind 1,000,000 rows; only when named"},
     measure_steady_state,
     "sqlite:, mysql: or postgres:",
     true},
    {{"wear", "bytes and syncs in an event's whole life, with profile=device"}, measure_disk_wear, kSqliteScheme},
#endif
#ifdef WAYBILL_WITH_SERVE
    {{"calls", "each job through C++, the command and the API, versus plain SQL; only when named"},
     measure_calls,
     "sqlite:, mysql: or postgres:",
     true},
    {{"trouble", "the delay of good events while a webhook is slow, hangs or fails; only when named"},
     measure_faulty_webhook_delay,
     "sqlite:, mysql: or postgres:",
     true},
#endif
#if defined(WAYBILL_WITH_SQLITE) && defined(WAYBILL_WITH_ZMQ)
    {{"zmq", "a relay to zmq+pub with 1 and 4 subscribers, and a replay of 100,000 events"},
     measure_zmq,
     kSqliteScheme},
    {{"zmq-latency", "from a commit in another process to a subscriber"}, measure_zmq_latency, kSqliteScheme},
#endif
#if (defined(WAYBILL_WITH_MYSQL) || defined(WAYBILL_WITH_POSTGRES)) && defined(WAYBILL_WITH_HTTP)
    {{"customers", "3,000 customers' webhooks versus 30, and with a fifth in trouble; only when named"},
     measure_customer_webhooks,
     "mysql: or postgres:",
     true},
#endif
#ifdef WAYBILL_WITH_SQLITE
    // The brokers must come last: the threads of their libraries stay, and other measures fork.
    {{"wire", "bytes on the wire for a sensor's readings, over HTTP and to each --broker"},
     measure_bytes_on_wire,
     kSqliteScheme},
    {{"brokers", "relay to and consume from each --broker versus its bare client; only with that flag"},
     measure_brokers,
     kSqliteScheme,
     true},
#endif
};

constexpr auto kBenchmarkInfos = [] {
  std::array<BenchmarkInfo, std::size(kBenchmarks)> infos{};
  for (std::size_t i = 0; i < infos.size(); ++i) infos[i] = kBenchmarks[i].info;
  return infos;
}();

const Benchmark& benchmark_named(const std::string& name) {
  for (const Benchmark& measure : kBenchmarks)
    if (measure.info.name == name) return measure;
  std::vector<std::string> names;
  std::string list;
  for (const Benchmark& measure : kBenchmarks) {
    names.emplace_back(measure.info.name);
    list += (list.empty() ? "" : ", ") + names.back();
  }
  const std::string near = nearest_name(name, names);
  throw ConfigError("no measure '" + name + "'" + (near.empty() ? "" : "; did you mean '" + near + "'?") +
                    " The measures are " + list);
}

bool supports_store(const Benchmark& measure, const BenchStoreFactory& store) {
  const std::string scheme = store.server() != nullptr ? store.server()->scheme() : store.url().scheme;
  return measure.schemes.empty() || measure.schemes.find(scheme + ":") != std::string_view::npos;
}

std::vector<const Benchmark*> selected_benchmark_list(const BenchOptions& options, const BenchStoreFactory& store) {
  std::vector<const Benchmark*> list;
  for (const std::string& name : options.selected_benchmarks)
    if (const Benchmark& measure = benchmark_named(name); !supports_store(measure, store))
      throw ConfigError("measure '" + name + "' needs a " + std::string(measure.schemes) + " store");
  for (const Benchmark& measure : kBenchmarks) {
    const bool named = std::find(options.selected_benchmarks.begin(), options.selected_benchmarks.end(),
                                 measure.info.name) != options.selected_benchmarks.end();
    if (options.selected_benchmarks.empty() ? !measure.only_when_named && supports_store(measure, store) : named)
      list.push_back(&measure);
  }
  return list;
}

std::string first_words_of_file(const std::string& file, int count) {
  std::ifstream stream(file);
  std::string line;
  std::string word;
  for (int i = 0; i < count && stream >> word; ++i) line += (i == 0 ? "" : " ") + word;
  return line;
}

std::string cpu_model() {
  std::ifstream info("/proc/cpuinfo");
  for (std::string line; std::getline(info, line);)
    if (line.compare(0, 10, "model name") == 0) return line.substr(std::min(line.size(), line.find(':') + 2));
  return "unknown";
}

void record_run_conditions(Context& context) {
  std::vector<RunCondition>& list = context.report.conditions;
  list.push_back({"store", context.store.url().redacted()});
  list.push_back({"machine", std::to_string(std::thread::hardware_concurrency()) + " CPUs (" + cpu_model() +
                                 "), load " + first_words_of_file("/proc/loadavg", 3)});
#ifdef WAYBILL_WITH_SQLITE
  if (context.store.is_sqlite()) {
    list.push_back({"SQLite", sqlite3_libversion()});
    list.push_back({"synchronous", context.full_sync ? "FULL" : "NORMAL"});
    list.push_back({"file system",
                    context.workspace.file_system() + formatted(", 4 KiB append + fdatasync %.2f ms (median of 200)",
                                                                context.workspace.sync_milliseconds())});
  }
#endif
  if (const DatabaseServer* server = context.store.server())
    for (RunCondition& condition : server->conditions()) list.push_back(std::move(condition));
  list.push_back({"payload", std::to_string(kPayloadBytes) + " bytes of JSON, event numbers in time order, " +
                                 std::to_string(kAggregateCount) + " aggregates evenly"});
  list.push_back({"rounds", std::to_string(context.rounds) + (context.options.quick ? ", quick: smaller counts" : "") +
                                ", the sides in turns; medians"});
#ifndef NDEBUG
  list.push_back({"build", "with assertions (Debug?), so waybill's results are too low"});
#endif
}

bool is_full_sync([[maybe_unused]] const Url& url) {
#ifdef WAYBILL_WITH_SQLITE
  if (url.scheme == "sqlite") return sqlite_options(url, OpenContext{}).durability == Durability::full;
#endif
  return false;
}

}  // namespace

WorkloadSizes WorkloadSizes::quick() {
  WorkloadSizes sizes;
  sizes.turns_per_round = 4;
  sizes.append_1_events = 50;
  sizes.batch_100_events = 1000;
  sizes.finished_rows = 50'000;
  sizes.latency_samples = 200;
  sizes.commit_seconds = 3;
  sizes.drain_events = 50'000;
  return sizes;
}

void Context::progress(const std::string& text) const {
  if (options.progress != nullptr) *options.progress << "\r\x1b[K" << text << std::flush;
}

std::string Context::program() const {
  return options.program_path.empty() ? std::filesystem::read_symlink("/proc/self/exe").string() : options.program_path;
}

std::filesystem::path Context::new_store(const std::string& stem) {
  std::filesystem::path file = workspace.unique_path(stem);
  store.create(file);
  return file;
}

std::span<const BenchmarkInfo> benchmarks() noexcept { return kBenchmarkInfos; }

int run(const BenchOptions& options, std::ostream& out) {
  const BenchStoreFactory store(Url::parse(options.store));
  const std::vector<const Benchmark*> list = selected_benchmark_list(options, store);
  if (options.rounds > 99) throw ConfigError("--rounds takes 1 to 99");
  const bool full_sync = is_full_sync(store.url());
  const InterruptGuard guard;
  Workspace workspace(store.is_sqlite() ? std::filesystem::path(store.url().path)
                                        : std::filesystem::temp_directory_path());
  Report report;
  Context context{options, store, workspace, report, options.quick ? WorkloadSizes::quick() : WorkloadSizes{}};
  context.rounds = options.rounds != 0 ? options.rounds : options.quick ? 3 : 7;
  context.full_sync = full_sync;
  try {
    record_run_conditions(context);
    for (const Benchmark* measure : list) {
      check_interrupt();
      measure->run(context);
    }
  } catch (const Interrupted&) {
    report.complete = false;
  }
  context.progress("");
  out << (options.json ? to_json(report) : to_table(report));
  return report.complete ? 0 : 1;
}

}  // namespace waybill::bench
