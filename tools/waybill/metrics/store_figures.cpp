// Counts a store's events on a background thread, and serves the last result to the metrics and the dashboard. A count
// can take long in a large store, so no request runs one itself.

#include "metrics/store_figures.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/internal/notes.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/store_services.hpp"
#include "metrics/service_metrics.hpp"
#include "metrics/subscription_figures.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::server {
namespace {

using Type = MetricsPage::Type;

using Json = nlohmann::json;

constexpr std::chrono::minutes kFiguresSaveInterval{1};
constexpr std::chrono::minutes kFindingsRefreshInterval{1};
constexpr std::chrono::seconds kMaxPauseAfterSlowOutlier{10};
/// Pause for 20 times as long as the refresh took, but from 2 to 30 seconds.
constexpr Pacing kSubscriptionRefreshPacing{20, std::chrono::seconds{2}, std::chrono::seconds{30}};
constexpr Duration kPostponedRecheckInterval = std::chrono::milliseconds{250};
constexpr Duration kMaxWaitForFreshCount = std::chrono::seconds{1};

/// The note in which `serve` saves its last counts as JSON, so that the next process can answer at once.
constexpr Note<Json> kFiguresNote{"figures", [](std::string_view text) { return Json::parse(text, nullptr, false); },
                                  [](const Json& note) { return note.dump(); }};

/// Returns 0 when there is no such file.
double file_size_or_zero(const std::string& file) {
  std::error_code none;
  const auto size = std::filesystem::file_size(file, none);
  return none ? 0 : static_cast<double>(size);
}

/// Returns the number that follows `key` in a file of /proc, if there is one.
std::optional<double> read_proc_value(const char* file, const std::string& key) {
  std::ifstream stream(file);
  for (std::string word; stream >> word;)
    if (double value = 0; word == key && stream >> value) return value;
  return std::nullopt;
}

std::shared_ptr<Figures> read_figures(IEventRepository& store, std::span<const std::string> sources,
                                      StoreCounts counts) {
  auto figures = std::make_shared<Figures>(Figures{read_health_facts(store, sources, std::move(counts))});
  figures->losses = read_losses(store);
  try {
    figures->routes = saved_routes(store).value_or(std::vector<RouteState>{});
    figures->relays = listed_relays(store);
  } catch (const StorageError& error) {
    // An account for monitoring may have been granted the events alone.
    if (error.code() != ErrorCode::denied) throw;
  }
  return figures;
}

std::uint64_t rows_counted(const Figures* figures) {
  if (figures == nullptr) return 0;
  std::uint64_t rows = figures->stats.archived;
  for (const std::uint64_t events : figures->stats.by_status) rows += events;
  for (const SubscriptionStats& one : figures->subscriptions)
    rows += one.waiting + one.retrying + one.dead + one.scheduled;
  return rows;
}

void write_delivery_status(HealthLevel level, MetricsPage& page) {
  page.metric("waybill_delivery_status", Type::gauge,
              "It says whether events arrive, as `waybill check` does: 0 ok, 1 warning, 2 critical, 3 unknown.",
              MetricsPage::Combine::max)
      .sample(static_cast<int>(level));
}

void write_problems(const std::vector<Problem>& problems, MetricsPage& page) {
  page.metric("waybill_held_up_events", Type::gauge,
              "At least this many events and deliveries are blocked by an earlier event of their aggregate, are "
              "leased to a relay that is gone, or have no route.");
  for (const Problem::Kind kind : {Problem::Kind::blocked, Problem::Kind::stale_lease, Problem::Kind::no_route}) {
    std::uint64_t held = 0;
    for (const Problem& one : problems) held += one.kind == kind ? one.events + one.deliveries : 0;
    page.sample(static_cast<double>(held), {{"reason", to_string(kind)}});
  }
  const auto is_retention = [](const Problem& one) { return one.kind == Problem::Kind::retention; };
  page.metric("waybill_retention_overdue", Type::gauge,
              "It is 1 if finished events are still there long after they should have been purged or archived.")
      .sample(std::any_of(problems.begin(), problems.end(), is_retention) ? 1 : 0);
}

/// A store has these metrics from its first drop by class, or its first salvage.
void write_file_losses(const Stats& stats, MetricsPage& page) {
  if (!stats.dropped_by_class.empty())
    page.metric("waybill_class_dropped_total", Type::counter,
                "A full store has deleted this many undelivered events that match this pattern of its drop_order.");
  for (const DroppedClass& one : stats.dropped_by_class)
    page.sample(static_cast<double>(one.events), {{"class", one.pattern}});
  if (!stats.salvages) return;
  page.metric("waybill_events_lost_total", Type::counter, "Salvages of a damaged file have lost this many events.")
      .sample(static_cast<double>(stats.salvages->lost));
  page.metric("waybill_store_salvaged_timestamp_seconds", Type::gauge, "A damaged file was last salvaged at this time.")
      .sample(in_seconds(stats.salvages->last.time_since_epoch()));
}

}  // namespace

StoreFigures::StoreFigures(OpenRepository open, SqliteFileInfo file, LogSink log, Memory memory, OnFiguresSaved keep,
                           std::vector<std::string> expected_sources, GetServiceStatus own)
    : open_store_(std::move(open)),
      file_(std::move(file)),
      log_(std::move(log)),
      expected_sources_(std::move(expected_sources)),
      get_service_status_(std::move(own)),
      persistence_(memory),
      on_figures_saved_(std::move(keep)) {
  // The typical time is the shortest of the last three. Starting with 0 keeps a first count that is slow only because
  // it waited for a lock from causing a long pause.
  (void)typical_count_time_.add(Duration{0});
  counting_task_.start(
      [this](bool /*woken*/) { return should_postpone_count() ? kPostponedRecheckInterval : refresh_and_schedule(); });
}

// Refreshes the figures, and returns the pause until the next call. Full counts of a large store are minutes apart, but
// whether a subscription is down costs little to read at any size. So a store with subscriptions gets more frequent
// calls, which between two full counts reuse the last counts and renew the rest.
Duration StoreFigures::refresh_and_schedule() {
  const auto has_subscriptions = [this] {
    const auto figures = cached_figures();
    return figures != nullptr && !figures->subscriptions.empty() && problem().empty();
  };
  const Duration begun = steady_time();
  const bool counts = begun >= next_count_at_ || !has_subscriptions();
  refresh(counts);
  const Duration ended = steady_time();
  const Duration took = ended - begun;
  // One slow count does not show that counting is costly, but is not repeated at once either.
  if (counts)
    next_count_at_ =
        ended + std::max(pause_after_count(typical_count_time_.add(took), rows_counted(cached_figures().get())),
                         std::min<Duration>(took, kMaxPauseAfterSlowOutlier));
  const Duration pause = std::max(next_count_at_ - ended, Duration{0});
  if (!has_subscriptions()) return pause;
  return std::min(pause, kSubscriptionRefreshPacing.pause_after(counts ? Duration{0} : took));
}

/// Returns a hundred times `took`, from 1 second to 10 minutes. A count of under a second may be slow only because the
/// server is far or busy, so its pause is also limited to a second for every 2,000 rows, or 10 seconds if that is more.
Duration pause_after_count(Duration took, std::uint64_t rows) {
  constexpr std::uint64_t kRowsPerSecond = 2000;
  constexpr std::uint64_t kMaxPauseSeconds = 600;
  const Duration longest = std::chrono::seconds(
      took < std::chrono::seconds{1} ? std::clamp<std::uint64_t>(rows / kRowsPerSecond, 10, kMaxPauseSeconds)
                                     : kMaxPauseSeconds);
  return Pacing{100, std::chrono::seconds{1}, longest}.pause_after(took);
}

// Returns whether to skip this turn. While the relay is idle and has slowed its polling, the store is counted less
// often too, unless somebody has called latest() or the last count has failed.
bool StoreFigures::should_postpone_count() {
  const IdlePace pace = service_status().pace;
  const Duration now = steady_time();
  const std::lock_guard lock(mutex_);
  if (!std::exchange(is_count_requested_, false) && pace.is_slow() && last_count_error_.empty() &&
      now - counted_at_ < pace.count()) {
    is_count_postponed_ = true;
    return true;
  }
  counted_at_ = now;
  return false;
}

void StoreFigures::refresh(bool counts_anew) noexcept {
  std::string problem;
  try {
    if (store_ == nullptr) store_ = open_store_();
    if (persistence_ == Memory::store && cached_figures() == nullptr) load_saved_figures();
    StoreCounts counts = counts_anew ? count_store(*store_) : static_cast<const StoreCounts&>(*cached_figures());
    if (!counts_anew) renew_subscriptions(*store_, counts);
    if (const auto now = std::chrono::steady_clock::now(); now >= next_findings_at_) {
      findings_ = writer_findings(*store_);
      next_findings_at_ = now + kFindingsRefreshInterval;
    }
    counts.findings = findings_;
    publish(read_figures(*store_, expected_sources_, std::move(counts)));
    if (persistence_ == Memory::store) save_figures_if_due();
  } catch (const std::exception& error) {
    problem = error.what();
    store_.reset();
  }
  if (problem.empty()) return;
  const std::lock_guard lock(mutex_);
  if (last_count_error_.empty() && log_) log_(LogLevel::warning, "counting the store's events: " + problem);
  last_count_error_ = std::move(problem);
  is_count_postponed_ = false;
  count_finished_.notify_all();
}

void StoreFigures::publish(std::shared_ptr<const Figures> figures) {
  const std::lock_guard lock(mutex_);
  timeline_.add(figures->time, figures->stats);
  latest_ = std::move(figures);
  last_count_error_.clear();
  is_count_postponed_ = false;
  count_finished_.notify_all();
}

/// Publishes the figures that an earlier process has saved, but counts anew what is quick to count.
void StoreFigures::load_saved_figures() {
  const Json note = kFiguresNote.read(*store_);
  if (!note.is_object()) return;
  StoreCounts counts;
  std::vector<ActivityTimeline::Row> timeline;
  try {
    Stats& stats = counts.stats;
    counts.time = Timestamp{Duration{note.at("time").get<std::int64_t>()}};
    note.at("by_status").get_to(stats.by_status);
    note.at("dead").get_to(stats.dead);
    note.at("archived").get_to(stats.archived);
    note.at("purged").get_to(stats.purged);
    note.at("dropped").get_to(stats.dropped);
    note.at("timeline").get_to(timeline);
  } catch (const Json::exception&) {
    return;  // Another version has written the note.
  }
  if (!file_.path.empty()) {
    Stats file;
    store_->services().read_counters(file);
    counts.stats.dropped_by_class = std::move(file.dropped_by_class);
    counts.stats.salvages = std::move(file.salvages);
  }
  count_backlog(*store_, counts);
  counts.stats.oldest_pending = counts.backlog.oldest;
  counts.stats.scheduled = std::min(counts.backlog.scheduled, counts.stats.of(Status::pending));
  auto figures = read_figures(*store_, expected_sources_, std::move(counts));
  {
    const std::lock_guard lock(mutex_);
    timeline_.restore(timeline);
  }
  publish(std::move(figures));
}

void StoreFigures::save_figures_if_due() {
  const auto figures = cached_figures();
  if (figures->time < last_saved_at_ + kFiguresSaveInterval) return;
  last_saved_at_ = figures->time;
  const Stats& stats = figures->stats;
  Json note{{"time", figures->time.time_since_epoch().count()},
            {"by_status", stats.by_status},
            {"dead", stats.dead},
            {"archived", stats.archived},
            {"purged", stats.purged},
            {"dropped", stats.dropped}};
  {
    const std::lock_guard lock(mutex_);
    note["timeline"] = timeline_.rows();
  }
  try {
    kFiguresNote.write(*store_, note);
    if (on_figures_saved_) on_figures_saved_(*store_, *figures);
  } catch (const StorageError&) {
    // Then the next server counts before it answers. The next count reports a store that is unavailable.
  }
}

// Asks for a count and, if counts are being postponed, waits up to a second for it. If there has been no count at all,
// it waits up to `patience` more, and may return null.
std::shared_ptr<const Figures> StoreFigures::latest(Duration patience) const {
  std::unique_lock lock(mutex_);
  is_count_requested_ = true;
  count_finished_.wait_for(lock, kMaxWaitForFreshCount, [this] { return !is_count_postponed_; });
  count_finished_.wait_for(lock, patience, [this] { return latest_ != nullptr; });
  return latest_;
}

std::shared_ptr<const Figures> StoreFigures::cached_figures() const {
  const std::lock_guard lock(mutex_);
  return latest_;
}

std::vector<Activity> StoreFigures::activity(std::chrono::minutes step, std::size_t count) const {
  const std::lock_guard lock(mutex_);
  return timeline_.last_periods(step, count);
}

std::string StoreFigures::problem() const {
  const std::lock_guard lock(mutex_);
  return last_count_error_;
}

HealthVerdict StoreFigures::judge(const HealthFacts& facts) const {
  const std::string failure = problem();
  return failure.empty() ? judge_health(facts, service_status()) : unknown_health(failure, service_status());
}

void StoreFigures::write_sqlite_file_metrics(MetricsPage& page) const {
  if (file_.path.empty()) return;
  const auto gauge = [&page](std::string_view name, std::string_view help, double value) {
    page.metric(name, Type::gauge, help).sample(value);
  };
  gauge("waybill_store_file_bytes", "The SQLite file has this size.", file_size_or_zero(file_.path));
  std::error_code is_gone;
  const std::string target = std::filesystem::canonical(file_.path, is_gone).string();  // The path may be a link.
  gauge("waybill_store_wal_bytes", "SQLite's write-ahead log has this size.",
        is_gone ? 0 : file_size_or_zero(target + "-wal"));
  if (file_.get_sync_count != nullptr)
    page.metric("waybill_store_syncs_total", Type::counter,
                "This process has made SQLite sync this often. A checkpoint takes three syncs, and a commit takes one "
                "(none with synchronous=normal).")
        .sample(static_cast<double>(file_.get_sync_count()));
  const auto figures = cached_figures();
  // Returns the limit in force. The store's own rule counts if this process has set no limit (`own` is 0), or if the
  // rule overrides what a process asks for.
  const auto limit = [&](std::string_view name, std::uint64_t own) {
    const bool is_ruled =
        figures && figures->health.rules.find(name) != nullptr && (own == 0 || figures->health.rules.binds(name));
    return static_cast<double>(is_ruled ? parse_bytes(figures->health.rules.value(name)).value_or(0) : own);
  };
  if (const double events = limit("max_events", file_.max_events); events > 0)
    gauge("waybill_store_limit_events", "The store's max_events allows this many unfinished events.", events);
  if (const double bytes = limit("max_bytes", file_.max_bytes); bytes > 0)
    gauge("waybill_store_limit_bytes",
          "The store's max_bytes allows this size, three quarters for the SQLite file and one quarter for its WAL.",
          bytes);
}

void StoreFigures::write(MetricsPage& page, const StoreStatus& own) const {
  page.metric("waybill_store_up", Type::gauge,
              "It is 1 if the last query that counts the store's events succeeded, and otherwise 0.")
      .sample(problem().empty() ? 1 : 0);
  write_sqlite_file_metrics(page);
  const auto figures = cached_figures();
  write_service_metrics(own, figures.get(), page);
  write_delivery_status(figures == nullptr ? HealthLevel::unknown : judge(*figures).delivery, page);
  if (figures == nullptr) return;
  const Stats& stats = figures->stats;
  page.metric("waybill_events", Type::gauge, "The table holds this many events with this status.");
  for (const Status status : kAllStatuses)
    page.sample(static_cast<double>(stats.of(status)), {{"status", to_string(status)}});
  const auto count = [&page](std::string_view name, Type type, std::string_view help, std::uint64_t value) {
    page.metric(name, type, help).sample(static_cast<double>(value));
  };
  count("waybill_dead_events", Type::gauge, "This many failed events will not be retried automatically.", stats.dead);
  count("waybill_archived_events", Type::gauge, "The archive table holds this many events.", stats.archived);
  count("waybill_events_purged_total", Type::counter, "This many finished events have been deleted.", stats.purged);
  count("waybill_events_dropped_total", Type::counter,
        "A full store has deleted this many undelivered events to make room.", stats.dropped);
  write_file_losses(stats, page);
  count("waybill_events_accepted_total", Type::counter,
        "The store has accepted this many events, including those archived, purged, dropped or lost.",
        total_accepted(stats));
  std::uint64_t lost = 0;
  for (const SourceLosses& source : figures->losses) lost += source.messages + source.uncounted;
  count("waybill_source_lost_messages_total", Type::counter,
        "Brokers discarded this many messages before a source read them. A loss of unknown size counts as one.", lost);
  count("waybill_backlog_events", Type::gauge,
        "This many events are pending, in progress or waiting for a retry, without the scheduled ones.",
        figures->backlog.depth());
  count("waybill_scheduled_events", Type::gauge,
        "This many pending events are scheduled for later. They are not in the backlog.", figures->backlog.scheduled);
  const Duration age = figures->backlog.oldest ? figures->time - *figures->backlog.oldest : Duration{0};
  page.metric(
          "waybill_backlog_age_seconds", Type::gauge,
          "The backlog's oldest event has this age, or 0 if there is none. A scheduled event ages from its due time.")
      .sample(std::max(0.0, in_seconds(age)));
  page.metric("waybill_table_findings", Type::gauge,
              "Other programs have caused this many kinds of fault in the table, such as an altered column. `waybill "
              "doctor` names them.");
  for (const Finding::Level level : {Finding::Level::warning, Finding::Level::error}) {
    const auto is_it = [level](const Finding& finding) { return finding.level == level; };
    page.sample(static_cast<double>(std::count_if(figures->findings.begin(), figures->findings.end(), is_it)),
                {{"level", level == Finding::Level::error ? "error" : "warning"}});
  }
  write_problems(figures->health.problems, page);
  page.metric("waybill_store_counted_timestamp_seconds", Type::gauge,
              "The store's events were last counted at this time.")
      .sample(in_seconds(figures->time.time_since_epoch()));
  write_subscription_metrics(figures->subscriptions, figures->time, page);
}

void write_process_metrics(MetricsPage& page) {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  const auto cpu = [](const timeval& time) {
    return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
  };
  page.metric("process_cpu_seconds_total", Type::counter, "The process has used this much user and system time.")
      .sample(cpu(usage.ru_utime) + cpu(usage.ru_stime));
  if (const auto kilobytes = read_proc_value("/proc/self/status", "VmRSS:"))
    page.metric("process_resident_memory_bytes", Type::gauge, "The process has this much resident memory.")
        .sample(*kilobytes * 1024);
  std::error_code none;
  const std::filesystem::directory_iterator files("/proc/self/fd", none);
  if (!none)
    page.metric("process_open_fds", Type::gauge, "The process has this many files and sockets open.")
        .sample(static_cast<double>(std::distance(begin(files), end(files))));
  if (const auto bytes = read_proc_value("/proc/self/io", "write_bytes:"))
    page.metric("waybill_process_written_bytes_total", Type::counter,
                "The process has caused this many bytes to be written to disks.")
        .sample(*bytes);
}

}  // namespace waybill::server
