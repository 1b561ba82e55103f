#include "waybill/relay_runner.hpp"

#include <algorithm>
#include <exception>
#include <random>
#include <thread>
#include <utility>

namespace waybill {
namespace {

using std::chrono::steady_clock;

constexpr Duration kFirstBackoff = std::chrono::milliseconds{100};
constexpr Duration kLongestBackoff = std::chrono::seconds{5};
constexpr Duration kIdleLook = std::chrono::milliseconds{200};
constexpr int kRestPerLook = 4;

std::function<double()> random_source() {
  return [engine = std::mt19937_64(std::random_device{}())]() mutable {
    return std::uniform_real_distribution<double>(0.0, 1.0)(engine);
  };
}

bool waiting_helps(ErrorCode code) {
  return code == ErrorCode::busy || code == ErrorCode::unavailable || code == ErrorCode::outcome_unknown ||
         code == ErrorCode::full;
}

void add(StepResult& sum, const StepResult& step) {
  sum.claimed += step.claimed;
  sum.delivered += step.delivered;
  sum.retried += step.retried;
  sum.rejected += step.rejected;
  sum.released += step.released;
  sum.settled += step.settled;
  sum.dead += step.dead;
  sum.fenced += step.fenced;
  sum.recovered += step.recovered;
  sum.next_due = step.next_due;
}

}  // namespace

/// One thread with its own repository, transports and relay.
class RelayRunner::Worker {
 public:
  Worker(std::unique_ptr<IEventRepository> store, std::vector<Route> routes, const RelayOptions& options,
         ITelemetry& telemetry, const LogSink& log)
      : repository(std::move(store)), relay(*repository, std::move(routes), options, random_source(), telemetry, log) {}

  std::unique_ptr<IEventRepository> repository;
  Relay relay;
  Duration backoff{kFirstBackoff};
  std::optional<std::uint64_t> idle_at{};  ///< drain: nothing to do, as of this progress
  std::atomic<bool> ended{false};
  steady_clock::time_point stepped{};  ///< when its last step ended; under the runner's mutex
  std::string problem;                 ///< why that step failed; under the runner's mutex
  std::thread thread;
};

RelayRunner::RelayRunner(OpenRepository open_repository, OpenRoutes open_routes, RunnerOptions options,
                         ITelemetry& telemetry, LogSink log)
    : open_repository_(std::move(open_repository)),
      open_routes_(std::move(open_routes)),
      options_(std::move(options)),
      telemetry_(telemetry),
      log_(std::move(log)) {
  const std::vector<unsigned>& workers = options_.workers;
  if (workers.empty() || std::find(workers.begin(), workers.end(), 0U) != workers.end())
    throw ConfigError("a relay needs at least one worker for each route");
}

RelayRunner::~RelayRunner() {
  stop();
  for (const auto& worker : workers_)
    if (worker->thread.joinable()) worker->thread.join();
}

void RelayRunner::open() {
  const std::lock_guard lock(mutex_);
  const bool one = options_.workers.size() == 1 && options_.workers.front() == 1;
  for (std::size_t route = 0; route < options_.workers.size(); ++route)
    for (unsigned number = 0; number < options_.workers[route]; ++number) {
      RelayOptions options = options_.relay;
      if (!one) options.claim.owner += "/" + std::to_string(workers_.size());
      workers_.push_back(std::make_unique<Worker>(open_repository_(), open_routes_(route), options, telemetry_, log_));
    }
  keeper_ = open_repository_();
}

RunSummary RelayRunner::run() {
  if (workers_.empty()) open();
  {
    const std::lock_guard lock(mutex_);
    running_ = workers_.size();
    for (const auto& worker : workers_) worker->stepped = steady_clock::now();
  }
  for (const auto& worker : workers_) worker->thread = std::thread([this, &worker] { work(*worker); });
  await_workers(*keeper_);
  for (const auto& worker : workers_) {
    if (!worker->ended) continue;
    worker->thread.join();
    for (const Route& route : worker->relay.routes()) {
      if (!options_.drain || !route.transport) continue;
      const DestinationState state = route.gate->state();
      if (state.down_since || state.endpoints_paused > 0) summary_.breaker_open = true;
    }
  }
  const std::lock_guard lock(mutex_);
  return summary_;
}

void RelayRunner::stop() noexcept {
  const std::lock_guard lock(mutex_);
  stopping_.store(true);
  for (const auto& worker : workers_) {
    worker->relay.request_stop();
    worker->repository->wake();
  }
  changed_.notify_all();
  news_came_.notify_all();
}

// Beats until all workers have ended, or until stop() and then the shutdown deadline.
void RelayRunner::await_workers(IEventRepository& keeper) {
  const auto interval = std::max<Duration>(options_.relay.claim.lease / 3, std::chrono::milliseconds{1});
  std::optional<steady_clock::time_point> give_up;
  auto next_beat = steady_clock::now() + interval;
  std::unique_lock lock(mutex_);
  while (running_ > 0) {
    if (stopping() && !give_up) give_up = steady_clock::now() + options_.shutdown_deadline;
    const auto until = give_up ? std::min(*give_up, next_beat) : next_beat;
    changed_.wait_until(lock, until, [&] { return running_ == 0 || (stopping() && !give_up); });
    if (running_ == 0) break;
    const auto now = steady_clock::now();
    if (give_up && now >= *give_up) {
      summary_.stuck = true;
      break;
    }
    if (now < next_beat) continue;
    next_beat = now + interval;
    lock.unlock();
    heartbeat(keeper);
    lock.lock();
  }
  if (!summary_.stuck) return;
  lock.unlock();
  std::vector<Settlement> releases;
  for (const auto& worker : workers_)
    for (const Token& token : worker->relay.in_flight().tokens())
      releases.push_back({token, Command::release, std::nullopt, {}, false});
  log(LogLevel::error, "a delivery did not end within the shutdown deadline; " + std::to_string(releases.size()) +
                           " events were released");
  try {
    (void)keeper.settle(releases);
  } catch (const StorageError& error) {
    log(LogLevel::error, std::string("release: ") + error.what() + "; the leases will run out");
  }
}

// Extends what is under way; a batch that is claimed and settled between two beats is extended once at most.
void RelayRunner::heartbeat(IEventRepository& keeper) {
  std::vector<Token> tokens;
  for (const auto& worker : workers_)
    for (Token& token : worker->relay.in_flight().tokens()) tokens.push_back(std::move(token));
  if (tokens.empty()) return;
  try {
    const std::vector<SettleStatus> statuses = keeper.extend(tokens, options_.relay.claim.lease);
    const auto lost = std::count(statuses.begin(), statuses.end(), SettleStatus::fenced);
    telemetry_.count("leases_extended_total", {}, tokens.size() - static_cast<std::size_t>(lost));
  } catch (const std::exception& error) {
    log(LogLevel::warning, std::string("heartbeat: ") + error.what());
  }
}

void RelayRunner::work(Worker& worker) {
  while (!stopping()) {
    try {
      if (!step(worker)) break;
      worker.backoff = kFirstBackoff;
    } catch (const std::exception& error) {
      log(LogLevel::error, std::string("relay: ") + error.what());
      telemetry_.count("store_errors_total", {}, 1);
      note_step(worker, error.what());
      const auto* storage = dynamic_cast<const StorageError*>(&error);
      if (options_.drain && storage != nullptr && !waiting_helps(storage->code())) {
        const std::lock_guard lock(mutex_);
        summary_.store_error = error.what();
        break;
      }
      pause(worker.backoff);
      worker.backoff = std::min(worker.backoff * 2, kLongestBackoff);
    }
  }
  finish(worker);
  worker.ended = true;
  const std::lock_guard lock(mutex_);
  --running_;
  changed_.notify_all();
}

// One step, and the wait after it when there was nothing to do. False: this worker is done.
bool RelayRunner::step(Worker& worker) {
  const std::uint64_t seen = progress();
  const auto begun = steady_clock::now();
  const StepResult result = worker.relay.step();
  const auto took = std::chrono::duration_cast<Duration>(steady_clock::now() - begun);
  merge(result);
  note_step(worker, {});
  telemetry_.count("relay_steps_total", {}, 1);
  if (!result.finished.empty()) {
    stop();
    return false;
  }
  if (result.claimed > 0 || result.more || !worker.relay.settled()) return true;
  if (options_.drain && !result.limited) return others_may_bring_work(worker, seen);
  Duration wait = options_.poll;
  // Leases run out without a commit that would wake us. An interval of 0 means: at each look.
  const Duration recovery = options_.relay.recovery_interval;
  if (recovery > Duration{0}) wait = std::min(wait, recovery);
  if (result.next_due) wait = std::clamp(*result.next_due - worker.repository->now(), Duration{0}, wait);
  if (stopping()) return true;
  // A store calls every commit since the last claim news: without a claim it would never let us rest.
  if (!result.looked) {
    pause(wait);
    return true;
  }
  // Each commit is news to all workers, and for most of them in vain: together they must not take the store's time from
  // those who write to it.
  const Duration rest = std::min(wait, took * kRestPerLook * static_cast<int>(workers_.size() - 1));
  if (rest > Duration{0}) pause(rest);
  wait_for_news(worker, wait - rest);
  return true;
}

// One of the waiting workers watches the store for all; the others only make sure that nothing came since their look.
void RelayRunner::wait_for_news(Worker& worker, Duration wait) {
  const auto until = steady_clock::now() + wait;
  std::unique_lock lock(mutex_);
  const std::uint64_t seen = news_;
  const auto woken = [&] { return stopping() || news_ != seen; };
  while (!woken() && steady_clock::now() < until) {
    const bool watches = !std::exchange(watched_, true);
    lock.unlock();
    bool news = false;
    std::exception_ptr error;
    try {
      const auto left = std::chrono::duration_cast<Duration>(until - steady_clock::now());
      news = worker.repository->wait_for_work(watches ? std::max(left, Duration{0}) : Duration{0});
    } catch (...) {
      error = std::current_exception();
    }
    lock.lock();
    if (watches) {
      watched_ = false;
      if (news) ++news_;
      news_came_.notify_all();
    }
    if (error) std::rethrow_exception(error);
    if (news || watches) return;
    news_came_.wait_until(lock, until, [&] { return woken() || !watched_; });
  }
}

// A drain is over when all workers have looked and found nothing since anybody last moved an event: with order by
// aggregate, what one route delivers may be what another one's events wait for. False: it is over.
bool RelayRunner::others_may_bring_work(Worker& worker, std::uint64_t seen) {
  std::unique_lock lock(mutex_);
  worker.idle_at = seen;
  changed_.notify_all();
  const auto is_idle = [](const auto& one) { return one->ended || one->idle_at; };
  const auto has_seen_all = [&](const auto& one) { return one->ended || one->idle_at == progress_; };
  const auto over = [&] { return stopping() || std::all_of(workers_.begin(), workers_.end(), has_seen_all); };
  const auto nobody_works = [&] { return std::all_of(workers_.begin(), workers_.end(), is_idle); };
  do {  // beside others that work it looks now and then
    changed_.wait_for(lock, kIdleLook, [&] { return over() || (progress_ != seen && nobody_works()); });
  } while (!over() && progress_ == seen);
  if (over()) return false;
  worker.idle_at.reset();
  return true;
}

void RelayRunner::finish(Worker& worker) {
  const auto give_up = steady_clock::now() + options_.shutdown_deadline;
  for (;;) {
    try {
      merge(worker.relay.finish());
      return;
    } catch (const std::exception& error) {
      const auto* storage = dynamic_cast<const StorageError*>(&error);
      const bool again = storage != nullptr && waiting_helps(storage->code()) && steady_clock::now() < give_up;
      log(LogLevel::error,
          std::string("settle at the end: ") + error.what() +
              (again ? "" : "; the leases will run out, and what was delivered will be delivered again"));
      if (!again) return;
    }
    std::this_thread::sleep_for(kFirstBackoff);
  }
}

void RelayRunner::merge(const StepResult& step) {
  const std::lock_guard lock(mutex_);
  add(summary_.total, step);
  if (summary_.finished.empty()) summary_.finished = step.finished;
  if (step.claimed > 0 || step.settled > 0) ++progress_;
}

void RelayRunner::note_step(Worker& worker, std::string problem) {
  const std::lock_guard lock(mutex_);
  worker.stepped = steady_clock::now();
  worker.problem = std::move(problem);
}

Duration RelayRunner::since_last_step() const {
  const std::lock_guard lock(mutex_);
  auto last = steady_clock::now();
  const auto now = last;
  for (const auto& worker : workers_)
    if (running_ > 0 && !worker->ended) last = std::min(last, worker->stepped);
  return std::chrono::duration_cast<Duration>(now - last);
}

std::string RelayRunner::problem() const {
  {
    const std::lock_guard lock(mutex_);
    if (running_ == 0) return "not running";
    for (const auto& worker : workers_)
      if (!worker->ended && !worker->problem.empty()) return "the store: " + worker->problem;
  }
  const Duration idle = since_last_step();
  if (idle <= options_.poll + options_.relay.claim.lease) return {};
  return "a worker has ended no step for " + format_duration(std::chrono::floor<std::chrono::seconds>(idle));
}

std::uint64_t RelayRunner::progress() {
  const std::lock_guard lock(mutex_);
  return progress_;
}

void RelayRunner::pause(Duration length) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, length, [&] { return stopping(); });
}

void RelayRunner::log(LogLevel level, const std::string& line) const {
  if (log_) log_(level, line);
}

}  // namespace waybill
