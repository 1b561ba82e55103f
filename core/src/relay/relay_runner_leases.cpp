// What the thread in RelayRunner::run() does beside the workers: it keeps their leases, and ends them at a stop.

#include <algorithm>

#include "relay/relay_worker.hpp"
#include "relay/runner_entry.hpp"
#include "relay/sharing.hpp"
#include "waybill/detail/lease.hpp"

namespace waybill {

using std::chrono::steady_clock;

void RelayRunner::stop() noexcept { stop_within(options_.shutdown_deadline); }
void RelayRunner::stop_now() noexcept { stop_within(kLastMoment); }

void RelayRunner::stop_within(Duration deadline) noexcept {
  stop_.stop();
  const std::lock_guard lock(mutex_);
  give_up_ = std::min<Moment>(give_up_, steady_clock::now() + deadline);
  stopping_.store(true);
  for (const auto& worker : workers_) {
    worker->relay.request_stop();
    worker->repository->wake();
  }
  changed_.notify_all();
  news_came_.notify_all();
}

bool RelayRunner::await_workers(const Moment& deadline) {
  const Duration interval = Lease::heartbeat_interval(options_.relay.claim.lease);
  constexpr Moment kNever = Moment::max();
  Moment next_beat = kNever;
  std::unique_lock lock(mutex_);
  Moment next_share = sharing_ && !summary_.stuck ? Moment{} : kNever;
  Moment next_renewal = kNever;
  if (entry_ && entry_->registration().must_renew())
    next_renewal = steady_clock::now() + RelayRegistration::kRenewEvery;
  if (summary_.stuck) next_beat = Moment{};
  while (running_ > 0) {
    const auto now = steady_clock::now();
    if (now >= deadline) return false;
    if (leasing_ && next_beat == kNever) next_beat = now + interval;
    if (now >= next_beat) {
      leasing_ = !in_flight().empty();
      next_beat = leasing_ ? now + interval : kNever;
      lock.unlock();
      if (!heartbeat()) next_beat = std::min<Moment>(next_beat, now + kLongestLockedPause);
      lock.lock();
    } else if (now >= next_share) {
      lock.unlock();
      sharing_->keep(*keeper_);
      next_share = steady_clock::now() + sharing_->interval();
      lock.lock();
    } else if (now >= next_renewal) {
      lock.unlock();
      entry_->sign();
      next_renewal = now + RelayRegistration::kRenewEvery;
      lock.lock();
    } else {
      changed_.wait_until(lock, std::min<Moment>({deadline, next_beat, next_share, next_renewal, now + kLongestSleep}));
    }
  }
  return true;
}

std::vector<Token> RelayRunner::in_flight() const {
  std::vector<Token> tokens;
  for (const auto& worker : workers_)
    for (Token& token : worker->relay.in_flight().tokens()) tokens.push_back(std::move(token));
  return tokens;
}

// An event that is released while its delivery goes on could be begun again beside it.
void RelayRunner::end_stuck() {
  std::unique_lock lock(mutex_);
  summary_.stuck = true;
  lock.unlock();
  for (const auto& worker : workers_) worker->relay.interrupt();
  if (options_.on_stuck) options_.on_stuck();
  lock.lock();
  const bool have_ended = changed_.wait_for(lock, kTimeToSettle, [&] { return running_ == 0; });
  lock.unlock();
  if (have_ended) {
    log_(LogLevel::error, "a delivery did not end within the shutdown deadline; it was ended, and will be repeated");
  } else if (options_.on_stuck) {
    release_in_flight();
  } else {
    log_(LogLevel::error, "a delivery did not end within the shutdown deadline; its events stay leased until it does");
    lingering_ = std::thread([this] { (void)await_workers(Moment::max()); });
  }
}

void RelayRunner::release_in_flight() {
  std::vector<Settlement> releases;
  for (const Token& token : in_flight()) releases.push_back({token, Command::release, std::nullopt, {}, false});
  for (Settlement& release : releases) release.skip_locked = true;
  log_(LogLevel::error, "a delivery did not end within the shutdown deadline; " + std::to_string(releases.size()) +
                            " events were released");
  try {
    (void)keeper_->settle(releases);
  } catch (const StorageError& error) {
    log_(LogLevel::error, std::string("release: ") + error.what() + "; the leases will run out");
  }
}

// Extends what is under way; a batch that is claimed and settled between two beats is extended once at most.
bool RelayRunner::heartbeat() {
  const std::vector<Token> tokens = in_flight();
  if (tokens.empty()) return true;
  try {
    const std::vector<SettleStatus> statuses = keeper_->extend(tokens, options_.relay.claim.lease);
    const auto extended = std::count(statuses.begin(), statuses.end(), SettleStatus::applied);
    telemetry_.count("leases_extended_total", {}, static_cast<std::size_t>(extended));
    return std::find(statuses.begin(), statuses.end(), SettleStatus::locked) == statuses.end();
  } catch (const std::exception& error) {
    log_(LogLevel::warning, std::string("heartbeat: ") + error.what());
    return true;
  }
}

}  // namespace waybill
