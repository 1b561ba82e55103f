// Implements Runner, which runs each worker of a relay on a thread of its own: it repeats the worker's steps (claim,
// deliver, record), waits when there is no work, backs off after errors, and ends on a stop or when a drain is
// complete. A drain is a run that ends once no event is due.
//
// The thread that calls run() extends the workers' leases meanwhile (Heartbeat). IdleWorkers makes workers wait for
// work, and DrainCoordinator decides when all of them have finished a drain.

#include "engine/runner/runner.hpp"

#include <algorithm>
#include <exception>
#include <system_error>

#include "core/internal/owner.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/threads.hpp"
#include "engine/relay/route_setup.hpp"
#include "engine/relay/stop_request.hpp"
#include "engine/runner/route_worker.hpp"
#include "engine/runner/unknown_commit_tracker.hpp"
#include "engine/write_once/shared.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill {

RunnerOptions Runner::with_defaults(RunnerOptions options) {
  if (options.partition_owner.empty()) options.partition_owner = unique_owner();
  if (options.workers.empty() || std::find(options.workers.begin(), options.workers.end(), 0U) != options.workers.end())
    throw ConfigError("a relay needs at least one worker for each route");
  return options;
}

void Runner::open() {
  const std::lock_guard lock(mutex_);
  // Routes are mostly idle, so their workers share a few connections. A route with more workers than that gets a
  // connection for each, since they are meant to use the store in parallel. The heartbeat has a connection of its own,
  // so that it never waits for a worker.
  constexpr unsigned kWorkersConnections = 8;
  detail::ConnectionPool pool(
      std::max(kWorkersConnections, *std::max_element(options_.workers.begin(), options_.workers.end())));
  const auto outages = options_.relay.outages =
      std::make_shared<OutageWatch>(std::vector<OutageWatch::Destination>{}, log_);
  for (std::size_t route = 0; route < options_.workers.size(); ++route)
    for (unsigned worker_index = 0; worker_index < options_.workers[route]; ++worker_index) {
      std::unique_ptr<IEventRepository> store = pool.open(open_repository_);
      auto worker = std::make_unique<RouteWorker>(workers_.size(), std::move(store), open_routes_(route),
                                                  options_of_next_worker(), RouteWorker::Share{partitions_, route},
                                                  telemetry_, log_);
      ordering_ = worker->options().claim.ordering;
      if (worker_index == 0) served_routes_.push_back(&worker->routes()[std::min(route, worker->routes().size() - 1)]);
      workers_.push_back(std::move(worker));
    }
  std::vector<OutageWatch::Destination> watched;
  std::vector<std::shared_ptr<Gate>> gates;
  for (const Route* route : served_routes_) {
    watched.push_back(watched_destination(*route, options_.relay));
    gates.push_back(route->gate);
  }
  outages->follow(std::move(watched));
  add_steering([outages](IEventRepository& store) { return outages->look(store, steady_time()); });
  store_ = open_repository_();
  if (!options_.partition_group.empty()) hold_partitions(std::move(gates));
  log_writer_findings(*store_, log_);
  idle_workers_.open(*store_);
}

// A write-once store has a holder of its own, which its claims renew.
void Runner::hold_partitions(std::vector<std::shared_ptr<Gate>> gates) {
  if (const WriteOnce* once = store_->write_once()) {
    const std::lock_guard lock(once->shared().mutex);
    once->shared().always_holds = true;
    return;
  }
  partitions_
      .emplace(WriteOnceOptions{.group = options_.partition_group,
                                .owner = options_.partition_owner,
                                .lease = options_.relay.claim.lease,
                                .log = log_,
                                .gates = std::move(gates),
                                .stopwatch = steady_time})
      .always_holds = true;
}

void Runner::add_steering(std::function<bool(IEventRepository&)> steer) {
  options_.steer = [first = std::move(steer), then = std::move(options_.steer)](IEventRepository& store) {
    const bool has_changed = first(store);
    return (then && then(store)) || has_changed;
  };
}

void Runner::adopt_worker(std::unique_ptr<RelayWorker> worker, std::function<void()> on_error) {
  const std::lock_guard lock(mutex_);
  workers_.push_back(std::move(worker));
  on_error_ = std::move(on_error);
}

void Runner::drain() noexcept {
  is_draining_ = true;
  idle_workers_.wake_all();
}

RelayOptions Runner::options_of_next_worker() {
  RelayOptions options = options_.relay;
  if (worker_count() > 1) options.claim.owner += "/" + std::to_string(workers_.size());
  options.overlap = options_.overlap;
  options.on_outcomes = [this, worker_index = workers_.size()] {
    idle_workers_.wake_for_outcomes(*workers_[worker_index]);
  };
  options.on_claim = [this, worker_index = workers_.size()] {
    if (options_.relay.on_claim) options_.relay.on_claim();
    try {
      // A claim that has waited for a lock may bring events that were written after an operator's pause.
      idle_workers_.apply_commands(*workers_[worker_index]);
    } catch (const std::exception&) {
      // The next step checks for commands again, and reports the error.
    }
    heartbeat_.note_claim();
  };
  return options;
}

RunSummary Runner::run(const std::vector<Heartbeat::Renewal>& renewals) {
  // `store_` is null if the worker came from adopt_worker().
  detail::StoreServices& services = heartbeat_store().services();
  std::shared_ptr<void> file_watch = store_ ? services.watch_file() : nullptr;

  stop_deadline_.restart(options_.shutdown_deadline);
  for (const auto& worker : workers_) worker->status.note_step();
  heartbeat_.note_start_of_workers();
  idle_workers_.start(services.is_on_server() && !is_draining_ ? options_.idle_poll : Duration{0});
  for (const auto& worker : workers_) start(*worker);
  const bool have_ended = heartbeat_.run(heartbeat_store(), stop_deadline_, renewals);

  resign_partitions();
  if (options_.relay.outages) options_.relay.outages->last_look(*store_);
  if (!have_ended) end_stuck_deliveries(renewals);
  file_watch.reset();
  // If the relay is only ever run as a drain, as from cron, nothing else maintains the store's file. That is done last,
  // so that it delays no delivery.
  if (store_ && is_draining_ && !stop_deadline_.is_stopping()) services.tend_file();
  for (const auto& worker : workers_)
    if (worker->ended && worker->thread.joinable()) worker->thread.join();
  const auto has_one_down = [](const auto& worker) { return worker->ended && worker->is_any_down(); };
  const bool is_down = is_draining_ && std::any_of(workers_.begin(), workers_.end(), has_one_down);
  const std::lock_guard lock(mutex_);
  summary_.breaker_open |= is_down;
  return summary_;
}

void Runner::resign_partitions() try {
  if (!partitions_) return;
  const std::lock_guard lock(partitions_->mutex);
  partitions_->lease.resign(*store_);
} catch (const StorageError&) {
  // The lease will run out by itself.
}

// If no thread can be started, this retries with a backoff. After a stop the worker only has to finish, which it can do
// on this thread.
void Runner::start(RelayWorker& worker) {
  for (Backoff backoff; !stop_deadline_.is_stopping(); pause(backoff.next())) {
    try {
      worker.thread = detail::start_thread([this, &worker] { run_worker_loop(worker); });
      return;
    } catch (const std::system_error& error) {
      log_(LogLevel::error, std::string(worker.name()) + ": no thread can be started: " + error.what());
    }
  }
  run_worker_loop(worker);
}

// Handles deliveries that outlast the shutdown deadline. If their events were released, another relay could send them
// while the first delivery still runs. So they are released only if the process is about to exit, which the caller
// declares by setting `on_stuck`. Otherwise a thread keeps extending their leases.
void Runner::end_stuck_deliveries(const std::vector<Heartbeat::Renewal>& renewals) {
  std::unique_lock lock(mutex_);
  summary_.stuck = true;
  lock.unlock();
  for (const auto& worker : workers_) worker->interrupt();
  if (options_.on_stuck) options_.on_stuck();
  if (heartbeat_.await_workers(kSettleTimeAfterInterrupt)) {
    log_(LogLevel::error, "a delivery did not end within the shutdown deadline; it was ended, and will be repeated");
  } else if (options_.on_stuck) {
    heartbeat_.release_in_flight(*store_);
  } else {
    log_(LogLevel::error, "a delivery did not end within the shutdown deadline; its events stay leased until it does");
    overrun_heartbeat_thread_ =
        detail::start_thread([this, renewals] { heartbeat_.run_until_workers_end(heartbeat_store(), renewals); });
  }
}

void Runner::stop_within(Duration deadline) noexcept {
  stop_deadline_.stop_within(deadline);
  stop_flag_.stop();
  const std::lock_guard lock(mutex_);
  for (const auto& worker : workers_) {
    worker->request_stop();
    worker->repository->wake();
  }
  idle_workers_.notify_of_stop();
  drain_coordinator_.notify_of_stop();
  heartbeat_.notify_of_stop();
}

void Runner::end_threads() {
  stop();
  for (const auto& worker : workers_)
    if (worker->thread.joinable()) worker->thread.join();
  if (overrun_heartbeat_thread_.joinable()) overrun_heartbeat_thread_.join();
}

void Runner::run_worker_loop(RelayWorker& worker) {
  // If the answer to a claim is lost, its events stay leased unseen. A drain must then not report success.
  UnknownCommitTracker lost;
  for (Backoff backoff; !stop_deadline_.is_stopping();) {
    try {
      if (!step(worker)) break;
      backoff.reset();
    } catch (const std::exception& error) {
      log_(LogLevel::error, std::string(worker.name()) + ": " + error.what());
      telemetry_.count("store_errors_total", {}, 1);
      worker.status.note_step(error.what());
      idle_workers_.note_error();
      if (options_.on_activity) options_.on_activity();
      if (on_error_) on_error_();
      const auto* storage = dynamic_cast<const StorageError*>(&error);
      if (is_draining_ && storage != nullptr && !waiting_helps(storage->code())) {
        const std::lock_guard lock(mutex_);
        summary_.store_error = error.what();
        break;
      }
      if (is_draining_ && storage != nullptr && !worker.routes().empty()) lost.note(*storage);
      pause(backoff.next());
    }
  }
  finish(worker);
  worker.end_deliveries();
  if (const std::string failure = stop_deadline_.is_stopping() ? "" : lost.drain_error(*worker.repository);
      !failure.empty()) {
    const std::lock_guard lock(mutex_);
    if (summary_.store_error.empty()) summary_.store_error = failure;
  }
  worker.ended = true;
  drain_coordinator_.mark_worker_ended(worker.worker_index);
  heartbeat_.note_end_of_worker();
}

// Takes one step, and then waits for work unless the next step can follow at once. Returns false when the worker is
// done, because its drain is complete or a destination is gone for good (`result.finished`). `result.limited` says that
// work is left which has to wait, as for a rate limit, so that a drain is not over.
bool Runner::step(RelayWorker& worker) {
  const std::uint64_t progress = drain_coordinator_.progress();
  // This is asked before the claim, which then sees the last event of a source that has ended.
  const bool may_end = is_draining_ && !(options_.expects_events && options_.expects_events());
  idle_workers_.begin_step(worker);
  const SteadyTime begun = Clock::now();
  const StepResult result = worker.step();
  const auto took = std::chrono::duration_cast<Duration>(Clock::now() - begun);
  add_to_summary(result);
  if (result.claimed > 0 || result.settled > 0) idle_workers_.note_activity();
  worker.status.note_step();

  if (!result.finished.empty()) {
    stop();
    return false;
  }
  if (result.more || (result.claimed > 0 && result.under_way == 0)) return true;
  if (may_end && !result.limited) return continues_drain(worker, progress);
  wait_for_work(worker, result, took, is_draining_ && !may_end ? DrainCoordinator::kIdleWait : Duration::max());
  return true;
}

// The worker has found nothing to do, but what another worker settles may free events for it. So it waits for the
// others, and returns false if the drain is over. `progress` is the coordinator's count from before the worker's step.
bool Runner::continues_drain(RelayWorker& worker, std::uint64_t progress) {
  const DrainCoordinator::NextAction next = drain_coordinator_.wait_for_other_workers(worker.worker_index, progress);
  if (next == DrainCoordinator::NextAction::scan_fully) worker.look_everywhere();
  return next != DrainCoordinator::NextAction::end;
}

void Runner::wait_for_work(RelayWorker& worker, const StepResult& result, Duration took, Duration longest) {
  constexpr int kPausePerWorker = 4;
  // Events that wait in the window begin without a step, and must not do so after `waybill pause` has returned.
  if (options_.steer && result.under_way > 1 && worker.step_due_in())
    longest = std::min<Duration>(longest, kInterruptLook);
  const Duration wait = std::min(idle_workers_.max_idle_wait(worker, result), longest);
  const SteadyTime until = Clock::now() + wait;
  // Each commit wakes all workers, and most of them then claim nothing. So that these claims leave the store enough
  // time for its writers, a worker first ignores commits for a multiple of the time that its empty claim took.
  const int others = static_cast<int>(workers_.size() - 1);
  const Duration quiet = Pacing{kPausePerWorker * others, Duration{0}, std::min(wait, options_.poll)}.pause_after(took);
  const Duration moment = options_.relay.record_within / 10;
  if (result.looked && result.claimed == 0 && quiet > Duration{0})
    pause(result.under_way > 0 ? std::min({quiet, moment, worker.step_due_in().value_or(moment)}) : quiet);
  // The first outcome ends the wait, unless it is due for recording very soon. The worker then waits until it is due,
  // so that further outcomes share the commit.
  for (bool has_outcomes = false;; has_outcomes = true) {
    const std::optional<Duration> due = worker.step_due_in();
    if (due == Duration{0} || (has_outcomes && due.value_or(Duration::max()) > moment)) return;
    if (!idle_workers_.wait(worker, due ? std::min<SteadyTime>(until, Clock::now() + *due) : until)) return;
  }
}

// Waits for the worker's deliveries and records their outcomes. A temporary error of the store or a locked row is
// retried until the shutdown deadline's length has passed since the worker was last seen delivering.
void Runner::finish(RelayWorker& worker) {
  if (!worker.is_settled()) worker.request_stop();
  SteadyTime give_up = Clock::now() + options_.shutdown_deadline;
  for (;;) {
    if (worker.is_delivering()) give_up = Clock::now() + options_.shutdown_deadline;
    try {
      const StepResult result = worker.finish();
      add_to_summary(result);
      if (result.under_way == 0 && result.locked == 0) return;
      if (result.under_way == 0) {
        if (Clock::now() >= give_up) throw StorageError(ErrorCode::busy, "other transactions keep their rows locked");
        std::this_thread::sleep_for(Backoff::kFirst);
        continue;
      }
      idle_workers_.await_outcomes(worker, worker.step_due_in().value_or(kMaxLockedRowRetryDelay));
      continue;
    } catch (const std::exception& error) {
      const auto* storage = dynamic_cast<const StorageError*>(&error);
      const bool again = storage != nullptr && waiting_helps(storage->code()) && Clock::now() < give_up;
      log_(LogLevel::error,
           std::string("recording the last outcomes: ") + error.what() +
               (again ? "" : "; the leases will run out, and what was delivered will be delivered again"));
      if (!again) return worker.interrupt();
    }
    std::this_thread::sleep_for(Backoff::kFirst);
  }
}

void Runner::add_to_summary(const StepResult& result) {
  if (result.claimed > 0 || result.settled > 0) drain_coordinator_.note_progress();
  const std::lock_guard lock(mutex_);
  add_step_counts(summary_.total, result);
  if (summary_.finished.empty()) summary_.finished = result.finished;
}

// Once a worker runs, `workers_` changes no more, so these three need no lock.
Duration Runner::since_last_step() const {
  Duration longest{0};
  if (!heartbeat_.is_any_worker_running()) return longest;
  for (const auto& worker : workers_)
    if (!worker->ended) longest = std::max({longest, worker->status.since_last_step(), worker->blocked_for()});
  // A slow upload may block a worker for any time, and a watchdog's restart would only make it begin again.
  return std::min(longest, since_last_progress());
}

std::string Runner::store_error() const {
  if (!heartbeat_.is_any_worker_running()) return {};
  for (const auto& worker : workers_)
    if (std::string own = worker->status.problem(); !worker->ended && !own.empty()) return own;
  return {};
}

std::string Runner::problem() const {
  if (!heartbeat_.is_any_worker_running()) return "not running";
  if (const std::string error = store_error(); !error.empty()) return "the store: " + error;
  Duration timeout{0};
  for (const Route& route : workers_.front()->routes()) timeout = std::max(timeout, route.timeout);
  const Duration idle = since_last_step();
  if (idle <= options_.poll + options_.relay.claim.lease + timeout) return {};
  return "a worker has ended no step for " + format_duration(std::chrono::floor<std::chrono::seconds>(idle));
}

}  // namespace waybill
