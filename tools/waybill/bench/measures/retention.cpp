// Simulates a month of a store's life with the retention cleaner of `relay` and `serve`, under a clock that jumps.

#include <algorithm>
#include <atomic>
#include <future>
#include <stdexcept>
#include <thread>

#include "measures/measures.hpp"
#include "waybill/backends/sqlite.hpp"
#include "waybill/janitor.hpp"

namespace waybill::bench {
namespace {

constexpr std::size_t kMonthDays = 30;
constexpr std::size_t kDaysInOutbox = 3;
constexpr std::size_t kDaysUntilPurge = 14;
constexpr std::size_t kCleanupsPerDay = 4;
constexpr Duration kCleanupInterval = std::chrono::hours{24 / kCleanupsPerDay};

/// The system clock plus one kCleanupInterval for each advance(). It keeps running between those jumps, because the
/// cleaner times its own steps.
class FastForwardClock final : public IClock {
 public:
  [[nodiscard]] Timestamp now() const override {
    return SystemClock{}.now() + elapsed_cleanups_.load() * kCleanupInterval;
  }
  void advance() { ++elapsed_cleanups_; }

 private:
  std::atomic<int> elapsed_cleanups_{0};
};

void write_and_deliver(WaybillLoop& loop, EventGenerator& samples, std::size_t events) {
  constexpr std::size_t kAtOnce = 1000;
  for (std::size_t done = 0; done < events; done += kAtOnce) {
    check_interrupt();
    loop.append(samples.next_events(std::min(kAtOnce, events - done)));
    loop.relay_batch(kAtOnce);
  }
  loop.finish();
}

/// Runs one pass of the cleaner, and meanwhile measures every millisecond how long a writer waits for the write lock.
/// The writer's compare-and-set expects a text that the note never has, so it takes the lock but writes nothing.
void time_lock_waits_during_cleanup(Janitor& cleaner, IEventRepository& writer, std::vector<double>& waits_ms) {
  auto pass = std::async(std::launch::async, [&] { return cleaner.pass(); });
  do {
    const auto begun = std::chrono::steady_clock::now();
    (void)writer.replace_note("bench", "never said", "");
    waits_ms.push_back(1e3 * seconds_since(begun));
  } while (pass.wait_for(std::chrono::milliseconds{1}) != std::future_status::ready);
  if (const JanitorReport report = pass.get(); !report.errors.empty()) throw StorageError(report.errors.front());
  check_interrupt();
}

/// Returns a description of what the store holds. Throws unless that matches the retention settings.
std::string require_retained(IEventRepository& store, std::size_t events_per_day) {
  const Stats stats = store.stats({});
  const std::vector<DailyCount> days = store.daily_stats({});
  std::uint64_t counted = 0;
  for (const DailyCount& day : days) counted += day.count;
  std::string seen = std::to_string(stats.of(Status::succeeded)) + " in the outbox, " + std::to_string(stats.archived) +
                     " archived, " + std::to_string(stats.purged) + " purged, " + std::to_string(counted) +
                     " in the daily counts";
  if (stats.of(Status::succeeded) != kDaysInOutbox * events_per_day ||
      stats.archived != (kDaysUntilPurge - kDaysInOutbox) * events_per_day ||
      stats.purged != (kMonthDays - kDaysUntilPurge) * events_per_day || counted != kMonthDays * events_per_day)
    throw std::runtime_error("the store does not hold what its retention says: " + seen);
  return seen;
}

}  // namespace

void measure_retention(Context& context) {
  const std::size_t events_per_day = context.options.quick ? 1000 : 100'000;
  context.workspace.require_free_space(std::uint64_t{1000} * kDaysUntilPurge * events_per_day);
  const std::filesystem::path file = context.new_store("retention");
  const auto clock = std::make_shared<FastForwardClock>();
  SqliteOptions options = sqlite_options(Url::parse(context.store.url_of(file)), {});
  options.clock = clock;
  WaybillLoop loop(open_sqlite(options));
  const auto kept = open_sqlite(options);
  // The extra half pass keeps the run's real duration from moving an event across a limit.
  const Retention retention{std::chrono::days{kDaysInOutbox} + kCleanupInterval / 2,
                            std::chrono::days{kDaysUntilPurge} + kCleanupInterval / 2};
  // The cleaner's pauses are cut short. That saves most of the time, and shortens none of the measured waits.
  Janitor cleaner(*kept, {retention, "bench", kCleanupInterval}, [](Duration) {
    std::this_thread::sleep_for(std::chrono::microseconds{200});
    return !interrupted();
  });
  std::vector<double> waits_ms;
  std::vector<double> megabytes;
  for (std::size_t day = 1; day <= kMonthDays; ++day) {
    context.progress("retention: day " + std::to_string(day));
    for (std::size_t pass = 0; pass < kCleanupsPerDay; ++pass) {
      write_and_deliver(loop, context.generator, events_per_day / kCleanupsPerDay);
      clock->advance();
      time_lock_waits_during_cleanup(cleaner, loop.repository(), waits_ms);
    }
    megabytes.push_back(static_cast<double>(std::filesystem::file_size(file)) / 1e6);
  }
  context.add_measurement({"retention",
                           "file after 30 days of " + std::to_string(events_per_day) + " events",
                           "MB",
                           megabytes.back(),
                           {},
                           "archived after 3 days, purged after 14: " + require_retained(*kept, events_per_day)});
  const double growth = 100 * (megabytes.back() / megabytes[kDaysUntilPurge + 1] - 1);
  context.add_measurement({"retention", "its growth since day 16", "%", growth, below(2)});
  std::sort(waits_ms.begin(), waits_ms.end());
  context.add_measurement(
      {"retention", "a writer's wait during upkeep, p99", "ms", waits_ms[waits_ms.size() * 99 / 100]});
  constexpr double kLongestWaitMs = 20;
  const auto too_long = waits_ms.end() - std::upper_bound(waits_ms.begin(), waits_ms.end(), kLongestWaitMs);
  context.add_measurement({"retention", "the longest", "ms", waits_ms.back(), below(kLongestWaitMs),
                           formatted("%td of %zu were over 20 ms", too_long, waits_ms.size())});
}

}  // namespace waybill::bench
