// Periodically extends the leases on the events that a relay's workers are delivering, so that other relays don't take
// over a slow delivery. It can also give those events back to the store when the relay stops.

#include "engine/runner/heartbeat.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/lease.hpp"

namespace waybill {

void Heartbeat::note_start_of_workers() {
  const std::lock_guard lock(mutex_);
  running_workers_ = workers_.size();
}

void Heartbeat::note_end_of_worker() {
  const std::lock_guard lock(mutex_);
  --running_workers_;
  changed_.notify_all();
}

bool Heartbeat::is_any_worker_running() const {
  const std::lock_guard lock(mutex_);
  return running_workers_ > 0;
}

void Heartbeat::note_claim() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(may_hold_leases_, true)) changed_.notify_all();
}

void Heartbeat::notify_of_stop() noexcept {
  const std::lock_guard lock(mutex_);
  changed_.notify_all();
}

bool Heartbeat::run(IEventRepository& store, const StopDeadline& stop, std::vector<Renewal> renewals) {
  return run_heartbeats_from(SteadyTime::max(), store, stop, std::move(renewals));
}

void Heartbeat::run_until_workers_end(IEventRepository& store, std::vector<Renewal> renewals) {
  (void)run_heartbeats_from(SteadyTime{}, store, StopDeadline{}, std::move(renewals));
}

// Runs until all workers have ended, and returns true, or until the stop's deadline, and returns false. Meanwhile it
// extends the leases at each beat, and performs each of the `renewals` (such as that of the partition lease) when it is
// due. A beat that finds no event in flight schedules no further one: `next_beat` is then kNever until note_claim().
bool Heartbeat::run_heartbeats_from(SteadyTime next_beat, IEventRepository& store, const StopDeadline& stop,
                                    std::vector<Renewal> renewals) {
  constexpr SteadyTime kNever = SteadyTime::max();
  const Duration interval = Lease::heartbeat_interval(lease_length_);
  std::unique_lock lock(mutex_);
  while (running_workers_ > 0) {
    if (stop.has_passed()) return false;
    const SteadyTime now = std::chrono::steady_clock::now();
    if (may_hold_leases_ && next_beat == kNever) next_beat = now + interval;
    const auto first = std::min_element(renewals.begin(), renewals.end(),
                                        [](const Renewal& a, const Renewal& b) { return a.due < b.due; });
    const SteadyTime next_renewal = first == renewals.end() ? kNever : first->due;
    if (now >= next_beat) {
      may_hold_leases_ = !in_flight().empty();
      next_beat = may_hold_leases_ ? now + interval : kNever;
      lock.unlock();
      if (!extend_leases(store)) next_beat = std::min<SteadyTime>(next_beat, now + kMaxLockedRowRetryDelay);
      lock.lock();
    } else if (now >= next_renewal) {
      lock.unlock();
      first->renew();
      first->due = std::chrono::steady_clock::now() + first->interval;
      lock.lock();
    } else {
      changed_.wait_until(lock, std::min<SteadyTime>({stop.at(), next_beat, next_renewal, now + kMaxWorkerSleep}));
    }
  }
  return true;
}

bool Heartbeat::await_workers(Duration longest) {
  std::unique_lock lock(mutex_);
  return changed_.wait_for(lock, longest, [this] { return running_workers_ == 0; });
}

std::vector<Token> Heartbeat::in_flight() const {
  std::vector<Token> tokens;
  for (const auto& worker : workers_)
    for (Token& token : worker->in_flight()) tokens.push_back(std::move(token));
  return tokens;
}

// Extends the leases of all events in flight. Returns false if a row was locked, so that the next beat must come soon.
// A batch that is claimed and finished between two beats needs no extension, and gets none.
bool Heartbeat::extend_leases(IEventRepository& store) {
  const std::vector<Token> tokens = in_flight();
  if (tokens.empty()) return true;
  try {
    const std::vector<SettleStatus> statuses = store.extend(tokens, lease_length_);
    const auto extended = std::count(statuses.begin(), statuses.end(), SettleStatus::applied);
    telemetry_.count("leases_extended_total", {}, static_cast<std::size_t>(extended));
    return std::find(statuses.begin(), statuses.end(), SettleStatus::locked) == statuses.end();
  } catch (const std::exception& error) {
    log_(LogLevel::warning, std::string("heartbeat: ") + error.what());
    return true;
  }
}

void Heartbeat::release_in_flight(IEventRepository& store) {
  std::vector<Settlement> releases;
  for (const Token& token : in_flight()) releases.push_back({token, Command::release, std::nullopt, {}, false});
  for (Settlement& one : releases) one.skip_locked = true;
  log_(LogLevel::error, "a delivery did not end within the shutdown deadline; " + std::to_string(releases.size()) +
                            " events were released");
  try {
    (void)store.settle(releases);
  } catch (const StorageError& error) {
    log_(LogLevel::error, std::string("release: ") + error.what() + "; the leases will run out");
  }
}

}  // namespace waybill
