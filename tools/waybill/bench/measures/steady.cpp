// The benchmark `steady` measures the rate that a store can sustain, and how much purging slows an
// application's commits. The table has a long history, and events are written, delivered, counted and purged at once.
// The old rows are written in slices of different ages, so that each pass of maintenance can purge exactly one slice.
//
// Each round has three phases:
// 1. Purge a slice under full load. The sustained rate is the lower of the rates of purging and of delivering.
// 2. Purge another slice while events come at half that rate, and time single commits.
// 3. Time commits at the same rate and for as long, but without purging.

#include <atomic>
#include <future>
#include <stdexcept>
#include <thread>

#include "baselines/plain_sql.hpp"
#include "baselines/sqlite_handle.hpp"
#include "drain.hpp"
#include "measures/fixture.hpp"
#include "measures/measures.hpp"
#include "server.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/health.hpp"
#include "waybill/janitor.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::bench {
namespace {

constexpr double kUnlimitedRate = 1e9;

/// Each pass purges one slice of the history, the oldest first and slice 0 last. The slices are two days apart, so that
/// no difference between time zones can move a row into another slice.
std::chrono::days age_of_history_slice(unsigned slice) { return std::chrono::days{9 + 2 * slice}; }

/// Repeats work on a thread of its own. The work returns the seconds until its next turn. Destroying the promise
/// `stop_signal_` makes its future ready, which ends the loop.
class RepeatingTask {
 public:
  explicit RepeatingTask(std::function<double()> work)
      : completion_(std::async(std::launch::async, [work = std::move(work), stopped = stop_signal_->get_future()] {
          while (stopped.wait_for(std::chrono::duration<double>{work()}) == std::future_status::timeout) continue;
        })) {}
  ~RepeatingTask() { stop_signal_.reset(); }
  RepeatingTask(const RepeatingTask&) = delete;
  RepeatingTask& operator=(const RepeatingTask&) = delete;

  [[nodiscard]] bool is_running() const { return completion_.wait_for(Duration{0}) == std::future_status::timeout; }
  /// Throws what the work has thrown.
  void stop() {
    stop_signal_.reset();
    completion_.get();
  }

 private:
  std::optional<std::promise<void>> stop_signal_{std::in_place};
  std::future<void> completion_;
};

struct SteadyPhase {
  double seconds{0};        ///< The time that the work took.
  double delivery_rate{0};  ///< So many rows a second were marked as delivered.
  std::vector<double> commit_latencies_ms{};
};

/// A running relay, and the programs around it.
class SteadyLoad {
 public:
  SteadyLoad(Context& context, const Store& store, const std::filesystem::path& file, MaintenanceOptions maintenance)
      : max_backlog_(context.sizes.finished_rows / 100),
        producer_(store.connect()),
        single_event_writer_(store.connect()),
        counting_connection_(store.connect()),
        relay_({.stores = {{store, {{.url = "null:"}}}}, .maintenance = maintenance},
               {[](const std::string&, const OpenContext&) { return std::make_unique<NullTransport>(); }}) {
    if (context.store.is_sqlite()) {
      sqlite_connection_ = open_database(file);
      execute(sqlite_connection_.get(), "PRAGMA busy_timeout = 60000");
      execute(sqlite_connection_.get(),
              context.full_sync ? "PRAGMA synchronous = FULL" : "PRAGMA synchronous = NORMAL");
    }
    relay_.start();
  }

  /// Writes up to `rate` events a second for as long as `work` takes, and until `least` events are written. Meanwhile
  /// one thread times a single-event commit every 5 ms, and another counts the store as the metrics do.
  SteadyPhase run_during(double rate, const std::function<void()>& work, std::uint64_t least = 0) {
    SteadyPhase phase;
    const std::uint64_t waiting_before = backlog_depth();
    const auto begun = std::chrono::steady_clock::now();
    std::atomic<std::uint64_t> written = 0;
    std::uint64_t allowed = 0;
    RepeatingTask producing([&] {
      // The producer keeps the backlog to about `max_backlog_`. It measures the backlog again only when it has used up
      // the room that it found last time.
      if (written >= allowed) allowed = written + max_backlog_ - std::min(max_backlog_, backlog_depth());
      if (written >= allowed) return 0.02;
      producer_.append(batch_generator_.next_events(kClaimBatchSize));
      written += kClaimBatchSize;
      return static_cast<double>(written) / rate - seconds_since(begun);
    });
    RepeatingTask committing([&] {
      phase.commit_latencies_ms.push_back(1e3 * seconds_of([&] { commit_one(); }));
      return 0.005;
    });
    // `serve` counts at about this pace.
    RepeatingTask counting(
        [&] { return std::max(1.0, 100 * seconds_of([&] { (void)count_store(*counting_connection_); })); });
    phase.seconds = seconds_of(work);
    while (written < least && producing.is_running()) interruptible_sleep(std::chrono::milliseconds{10});
    producing.stop();
    committing.stop();
    const std::uint64_t delivered = waiting_before + written + phase.commit_latencies_ms.size() - backlog_depth();
    phase.delivery_rate = static_cast<double>(delivered) / seconds_since(begun);
    counting.stop();
    return phase;
  }

  /// Waits until all rows are marked as delivered.
  void wait_until_drained() {
    for (const auto end = std::chrono::steady_clock::now() + kChildTimeout; backlog_depth() != 0;) {
      if (std::chrono::steady_clock::now() > end) throw std::runtime_error("the relay does not deliver");
      interruptible_sleep(std::chrono::milliseconds{50});
    }
  }

 private:
  static double seconds_of(const std::function<void()>& work) {
    const auto begun = std::chrono::steady_clock::now();
    work();
    return seconds_since(begun);
  }
  std::uint64_t backlog_depth() { return producer_.repository().backlog().depth(); }

  // Commits one event as an application would. On SQLite that takes a plain connection, because it waits for the write
  // lock by SQLite's busy timeout, unlike Waybill's own connections.
  void commit_one() {
    const NewEvent event = single_commit_generator_.next_event();
    if (sqlite_connection_ == nullptr) return single_event_writer_.append({&event, 1});
    execute(sqlite_connection_.get(),
            "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
            "publish_channel, event_payload) VALUES ('" +
                event.event_no + "', 'ORDER', '" + event.aggregate_id + "', 'ORDER_CREATED', 'order-service', 'MQ', '" +
                event.event_payload + "')");
  }

  const std::uint64_t max_backlog_;
  EventGenerator batch_generator_{kFirstSampleNumber};
  EventGenerator single_commit_generator_{2 * kFirstSampleNumber, 2};
  WaybillLoop producer_;
  WaybillLoop single_event_writer_;
  Database sqlite_connection_;
  std::unique_ptr<IEventRepository> counting_connection_;
  RelayService relay_;
};

Store store_with_history(Context& context, const std::filesystem::path& file, unsigned slices,
                         std::uint64_t rows_per_slice) {
  constexpr std::uint64_t kBytesPerRow = 1000;
  DatabaseServer* const server = context.store.server();
  if (server == nullptr)
    context.workspace.require_free_space(kBytesPerRow * (context.sizes.finished_rows + 2 * rows_per_slice * slices));
  context.store.create(file);
  std::uint64_t first = 1;
  const auto add = [&](std::uint64_t count, std::chrono::days age) {
    context.progress("steady: writing the history from row " + std::to_string(first));
    if (server != nullptr)
      server->fill(file, {first, count, "CONCAT('order-', n * 2654435761 % 4294967296 % 100000)", "2, 0", age});
    else
      fill(file, {.first_row_number = first, .count = count, .age = age});
    first += count;
  };
  while (slices-- > 0) add(rows_per_slice, age_of_history_slice(slices));
  add(context.sizes.finished_rows, {});
  if (server != nullptr) server->wait_until_idle(file);
  return open_store(context.store.url_of(file));
}

/// Makes one whole pass, as a relay's maintenance does: it searches, purges, shrinks the file and counts the days.
void purge_slice(const Store& store, unsigned slice, std::uint64_t expected) {
  const auto connection = store.connect();
  Janitor janitor(*connection, {{.purge_after = age_of_history_slice(slice) - std::chrono::days{1}}, "bench"},
                  [](Duration pause) {
                    std::this_thread::sleep_for(pause);
                    return !interrupted();
                  });
  const JanitorReport report = janitor.pass();
  check_interrupt();
  if (!report.errors.empty()) throw StorageError(report.errors.front());
  if (report.purged != expected)
    throw std::runtime_error("a pass purged " + std::to_string(report.purged) + " events, not " +
                             std::to_string(expected));
}

/// Each has a value for each round.
struct SteadyRounds {
  std::vector<double> purge_rates, delivery_rates, sustained_rates, plain_sql_rates, rates_without_history,
      commit_p99_while_purging, commit_p99_without_purging, p99_ratio;
};

void report_steady_state(Context& context, const SteadyRounds& rounds) {
  const std::string method = "written, delivered, counted and purged at once, behind " +
                             std::to_string(context.sizes.finished_rows) + " finished rows";
  if (rounds.plain_sql_rates.empty())
    context.add_measurement({"steady", "sustained rate", "events/s", median(rounds.sustained_rates), {}, method});
  else
    context.add_measurement(compare_rates("steady", "sustained rate", rounds.sustained_rates, rounds.plain_sql_rates,
                                          "a bare SQL loop on the same table", at_least(0.85), method));
  context.add_measurement(compare_rates(
      "steady", "purging to delivering", rounds.purge_rates, rounds.delivery_rates, "delivered in the round",
      at_least(1), "a whole pass of maintenance, against delivering at least as many rows at full load"));
  Measurement& line = context.add_measurement(
      {"steady", "a commit's p99 beside purging, to that without", "times", median(rounds.p99_ratio), below(2)});
  line.details = {{"beside_ms", median(rounds.commit_p99_while_purging)},
                  {"without_ms", median(rounds.commit_p99_without_purging)}};
  line.note =
      formatted("%.2f against %.2f ms, at half the sustained rate", line.details[0].second, line.details[1].second);
  context.add_measurement(compare_rates("steady", "sustained rate with purge-after=1s", rounds.rates_without_history,
                                        rounds.sustained_rates, "the default purge-after", {},
                                        "each event is deleted when it has been delivered"));
}

/// Returns the rate of each round on a store that keeps no history.
std::vector<double> rates_with_immediate_purge(Context& context) {
  const std::filesystem::path file = context.workspace.unique_path("deleting");
  context.store.create(file);
  std::vector<double> rates;
  {
    const Store store = open_store(context.store.url_of(file));
    change_rules(*store.connect(), {{"purge-after", "1s"}});
    SteadyLoad load(context, store, file, {});
    const auto work = [&] { interruptible_sleep(std::chrono::seconds{context.sizes.commit_seconds}); };
    for (unsigned round = 1; round <= context.rounds; ++round) {
      context.progress("steady: with purge-after=1s, round " + std::to_string(round));
      rates.push_back(load.run_during(kUnlimitedRate, work).delivery_rate);
    }
  }
  context.store.remove(file);
  return rates;
}

}  // namespace

void measure_steady_state(Context& context) {
  const std::uint64_t rows_per_slice = context.sizes.finished_rows / 5;
  const std::filesystem::path file = context.workspace.unique_path("steady");
  SteadyRounds rounds;
  {
    unsigned slice = 2 * context.rounds;
    const Store store = store_with_history(context, file, slice, rows_per_slice);
    SteadyLoad load(context, store, file, {.every = Duration{0}});  // The passes are made here, and timed.
    const auto purge = [&] { purge_slice(store, --slice, rows_per_slice); };
    for (unsigned round = 1; round <= context.rounds; ++round) {
      context.progress("steady: round " + std::to_string(round));
      purge_slice(store, slice, 0);  // Maintenance has seen the history, as in any store in use.
      // The phase goes on until as many events have been written as purged, as in a steady state and in the plain SQL
      // baseline. If it ended with the purge, a quicker purge would take a larger share of the machine, and lower the
      // result.
      const SteadyPhase full = load.run_during(kUnlimitedRate, purge, rows_per_slice);
      if (full.delivery_rate == 0) throw std::runtime_error("no event was delivered during a pass of maintenance");
      rounds.purge_rates.push_back(static_cast<double>(rows_per_slice) / full.seconds);
      rounds.delivery_rates.push_back(full.delivery_rate);
      const double half =
          rounds.sustained_rates.emplace_back(std::min(rounds.purge_rates.back(), full.delivery_rate)) / 2;
      load.wait_until_drained();
      const SteadyPhase beside = load.run_during(half, purge);
      load.wait_until_drained();
      const SteadyPhase without =
          load.run_during(half, [&] { interruptible_sleep(Duration{std::llround(beside.seconds * 1e6)}); });
      rounds.p99_ratio.push_back(
          rounds.commit_p99_while_purging.emplace_back(percentile(beside.commit_latencies_ms, 0.99)) /
          rounds.commit_p99_without_purging.emplace_back(percentile(without.commit_latencies_ms, 0.99)));
    }
  }
  EventGenerator samples{3 * kFirstSampleNumber, 3};
  for (unsigned round = 1; context.store.server() != nullptr && round <= context.rounds; ++round) {
    context.progress("steady: the bare loop, round " + std::to_string(round));
    rounds.plain_sql_rates.push_back(plain_sql_steady_rate(context, file, samples, rows_per_slice));
  }
  context.store.remove(file);
  rounds.rates_without_history = rates_with_immediate_purge(context);
  report_steady_state(context, rounds);
}

}  // namespace waybill::bench
