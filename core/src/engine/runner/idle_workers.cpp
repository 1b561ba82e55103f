// Lets a relay's workers wait while they have nothing to do. Only one of them, the "watcher", waits on the store, and
// the others sleep until it sees a commit. wake_all() wakes all workers for a change that no commit announces, such as
// a resumed route. WakeUps (wake_ups.hpp) decides who watches and who is woken.
//
// Between commits the watcher also polls, for operators' commands (RunnerOptions::steer) and for expired leases. With
// RunnerOptions::trust_wakeups the store reports every commit, so the other workers need no polls of their own. After a
// time without activity, pace() becomes "slow", and a store on a server is then asked less often.

#include "engine/runner/idle_workers.hpp"

#include <algorithm>
#include <exception>
#include <utility>

#include "core/internal/store_services.hpp"

namespace waybill {
namespace {

constexpr int kIdlePollIntervalFactor = 5;
constexpr int kPausedPollIntervalFactor = 2;
constexpr Duration kLongestCommandCheckInterval = std::chrono::seconds{5};
constexpr Duration kClockStepThreshold = std::chrono::milliseconds{500};

Duration time_until(SteadyTime moment) {
  return std::max(Duration{0}, std::chrono::ceil<Duration>(moment - std::chrono::steady_clock::now()));
}

Duration clock_offset(IEventRepository& store) { return store.now().time_since_epoch() - steady_time(); }

bool are_all_routes_paused(std::span<const Route> routes) {
  return std::all_of(routes.begin(), routes.end(),
                     [](const Route& route) { return !route.transport || route.gate->is_paused(); });
}

bool has_paused_endpoints(std::span<const Route> routes) {
  return std::any_of(routes.begin(), routes.end(),
                     [](const Route& route) { return route.transport && route.gate->state().endpoints_paused > 0; });
}

}  // namespace

void IdleWorkers::open(IEventRepository& store) {
  if (watcher_polls_for_all()) clock_offset_ = clock_offset(store);
}

void IdleWorkers::start(Duration idle_poll) noexcept {
  last_activity_at_ = steady_time();
  idle_poll_interval_ = idle_poll;
}

void IdleWorkers::notify_of_stop() noexcept {
  const std::lock_guard lock(mutex_);
  changed_.notify_all();
}

void IdleWorkers::begin_step(RelayWorker& worker) {
  apply_commands(worker);
  const std::lock_guard lock(mutex_);
  worker.wake_alls_seen = wake_ups_.wake_all_count();
}

bool IdleWorkers::has_missed_wake_all(const RelayWorker& worker) const {
  const std::lock_guard lock(mutex_);
  return worker.wake_alls_seen != wake_ups_.wake_all_count();
}

// Returns how long the worker may wait after a step that found nothing to do, and notes in the worker what can bring it
// work. `step.looked` says that the step asked the store for events, which it does not while no route takes any. The
// worker may wait longer than a poll interval only if something else will end the wait: a commit, a known due time, or
// the command that resumes its routes.
Duration IdleWorkers::max_idle_wait(RelayWorker& worker, const StepResult& step) const {
  worker.wakes_on_commits = step.looked;
  worker.may_poll_slowly = step.at_rest || (options_.trust_wakeups && !step.looked);
  const bool can_be_woken = step.looked || step.next_due || are_all_routes_paused(worker.routes());
  Duration longest = can_be_woken && watcher_polls_for_all() ? kMaxWorkerSleep : poll_interval(worker);
  const IdlePace idle = pace();
  if (can_be_woken && idle.is_slow()) longest = std::max(longest, idle.step(workers_.size()));
  worker.awaits_operator = !step.looked || (idle.is_slow() && has_paused_endpoints(worker.routes()));
  longest = std::min(longest, step.rescan_in.value_or(longest));
  return step.next_due ? std::clamp(*step.next_due - worker.repository->now(), Duration{0}, longest) : longest;
}

// Returns the time between two polls. Leases run out without a commit that would wake a worker, so it is no longer than
// the interval for recovering them. A recovery interval of 0 means that they are recovered at each poll.
Duration IdleWorkers::poll_interval(const RelayWorker& worker) const {
  // At rest, no lease can expire. A poll can then only find that the store's file was replaced, or that a route may
  // deliver again, so polls can be rarer.
  if (worker.may_poll_slowly) {
    const bool is_any_held =
        std::any_of(workers_.begin(), workers_.end(), [](const auto& one) { return !one->wakes_on_commits; });
    return std::min(options_.poll * (is_any_held ? kPausedPollIntervalFactor : kIdlePollIntervalFactor),
                    options_.poll + options_.relay.claim.lease / 2);
  }
  const Duration recovery = options_.relay.recovery_interval;
  return recovery > Duration{0} ? std::min(options_.poll, recovery) : options_.poll;
}

// Blocks until `until` or until there may be work, as the watcher or as a sleeper. The role is decided anew whenever
// the watcher leaves. Returns true if only wake_for_outcomes() has ended the wait, so that the caller may wait on.
bool IdleWorkers::wait(RelayWorker& worker, SteadyTime until) {
  std::unique_lock lock(mutex_);
  const WaitingWorker sleeper =
      wake_ups_.begin_wait(worker.worker_index, worker.wakes_on_commits, worker.wake_alls_seen);
  bool saw_commit = false;
  std::exception_ptr error;
  while (!saw_commit && !error && !is_interrupted(sleeper) && std::chrono::steady_clock::now() < until) {
    const bool watches = wake_ups_.try_become_watcher(sleeper);
    const std::uint64_t watcher_changes = wake_ups_.watcher_changes();
    lock.unlock();
    try {
      saw_commit = watches ? watch_store(worker, sleeper, until) : sleep(worker, sleeper, until, watcher_changes);
    } catch (...) {
      error = std::current_exception();
    }
    lock.lock();
  }
  // The store reports a call of wake() like a commit. With outcomes waiting, it is taken for wake(). A real commit is
  // not missed, because the step that records the outcomes also claims.
  const bool has_outcomes_to_record = std::exchange(worker.has_outcomes_to_record, false);
  saw_commit = saw_commit && !has_outcomes_to_record;
  const bool goes_on = has_outcomes_to_record && !is_interrupted(sleeper);
  if (wake_ups_.end_wait(sleeper, saw_commit)) changed_.notify_all();
  lock.unlock();
  if (saw_commit && worker.detects_commits()) note_activity();
  if (error) std::rethrow_exception(error);
  return goes_on;
}

void IdleWorkers::await_outcomes(RelayWorker& worker, Duration longest) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, longest, [&] { return std::exchange(worker.has_outcomes_to_record, false); });
}

void IdleWorkers::wake_for_outcomes(RelayWorker& worker) noexcept {
  const std::lock_guard lock(mutex_);
  if (std::exchange(worker.has_outcomes_to_record, true)) return;
  if (wake_ups_.watcher() == worker.worker_index && worker.wakes_on_commits) worker.repository->wake();
  changed_.notify_all();
}

// The caller holds the mutex.
bool IdleWorkers::is_interrupted(const WaitingWorker& sleeper) const {
  return stop_deadline_.is_stopping() || wake_ups_.is_woken(sleeper) ||
         workers_[sleeper.worker]->has_outcomes_to_record;
}

// Waits until the next poll is due, and then polls. Returns true if the store has had a commit. A watcher that can't
// claim does not wait on the store, and gives up its role when one that can takes over.
bool IdleWorkers::watch_store(RelayWorker& worker, const WaitingWorker& sleeper, SteadyTime until) {
  if (sleeper.wakes_on_commits && pace().is_slow()) return watch_store_at_idle_pace(worker, until);
  const Duration interval =
      std::min(poll_interval(worker), options_.steer ? kLongestCommandCheckInterval : kMaxWorkerSleep);
  const SteadyTime poll_at = std::min<SteadyTime>(until, std::chrono::steady_clock::now() + interval);
  if (!sleeper.wakes_on_commits) {
    std::unique_lock lock(mutex_);
    if (changed_.wait_until(lock, poll_at, [&] { return is_interrupted(sleeper) || !wake_ups_.is_watcher(sleeper); }))
      return false;
  } else if (worker.wait_for_work(time_until(poll_at))) {
    return true;
  }
  if (poll_at == until) return false;
  apply_commands(worker);
  if (watcher_polls_for_all()) poll_leases_and_clock(worker);
  if (pace().is_slow()) worker.status.note_step();
  return false;
}

// Works like watch_store(), for a relay that has been idle for a while. An operator's pause need not be noticed soon,
// since each step checks for commands first.
bool IdleWorkers::watch_store_at_idle_pace(RelayWorker& worker, SteadyTime until) {
  const bool is_any_held =
      std::any_of(workers_.begin(), workers_.end(), [](const auto& one) { return one->awaits_operator.load(); });
  const Duration command_interval = is_any_held ? options_.poll : kLongestCommandCheckInterval;
  const Duration command_check_in =
      std::max(Duration{0}, commands_checked_at_.load() + command_interval - steady_time());
  worker.repository->services().doze(
      std::min({pace().look(), time_until(until), options_.steer ? command_check_in : kMaxWorkerSleep}));
  if (stop_deadline_.is_stopping()) return false;
  if (worker.poll_for_work()) return true;
  if (steady_time() >= commands_checked_at_.load() + command_interval) apply_commands(worker);
  worker.status.note_step();
  return false;
}

// The watcher may have claimed later than this worker, and then does not report the commits in between. So the worker
// asks the store once itself before it sleeps.
bool IdleWorkers::sleep(RelayWorker& worker, const WaitingWorker& sleeper, SteadyTime until,
                        std::uint64_t watcher_changes) {
  if (sleeper.wakes_on_commits && worker.wait_for_work(Duration{0})) return true;
  worker.status.set_asleep(true);
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, until,
                      [&] { return is_interrupted(sleeper) || wake_ups_.watcher_changes() != watcher_changes; });
  lock.unlock();
  worker.status.set_asleep(false);
  return false;
}

// Finds what no commit announces: a lease has run out, or the clock by which the workers planned their waits was set.
void IdleWorkers::poll_leases_and_clock(RelayWorker& worker) {
  const Duration offset = clock_offset(*worker.repository);
  const bool was_set = std::chrono::abs(offset - clock_offset_.exchange(offset)) > kClockStepThreshold;
  if (was_set || !worker.repository->expired(1).empty()) wake_all();
  worker.status.note_step();
  telemetry_.count("relay_steps_total", {}, 1);
}

void IdleWorkers::apply_commands(RelayWorker& worker) {
  commands_checked_at_ = steady_time();
  if (options_.steer && options_.steer(*worker.repository)) wake_all();
}

void IdleWorkers::wake_all() {
  note_activity();
  signal_wake_all();
}

// Workers that have slowed down sleep for long. They are woken here, since their events may have been waiting for those
// that another worker has just finished.
void IdleWorkers::note_activity() {
  const bool was_slow = pace().is_slow();
  last_activity_at_ = steady_time();
  if (was_slow) signal_wake_all();
  if (options_.on_activity) options_.on_activity();
}

void IdleWorkers::signal_wake_all() {
  const std::lock_guard lock(mutex_);
  wake_ups_.signal_wake_all();
  if (const auto watcher = wake_ups_.watcher()) workers_[*watcher]->repository->wake();
  changed_.notify_all();
}

}  // namespace waybill
