// Decides when a drain (delivering all that is due and then exiting) is over. Workers that find nothing wait for each
// other, and end only after a round of full scans in which none of them has made progress.

#include "engine/runner/drain_coordinator.hpp"

#include <algorithm>
#include <utility>

namespace waybill {

std::uint64_t DrainCoordinator::progress() const {
  const std::lock_guard lock(mutex_);
  return progress_count_;
}

void DrainCoordinator::note_progress() {
  const std::lock_guard lock(mutex_);
  ++progress_count_;
}

DrainCoordinator::NextAction DrainCoordinator::wait_for_other_workers(std::size_t worker, std::uint64_t seen) {
  std::unique_lock lock(mutex_);
  Worker& own = workers_[worker];
  own.progress_when_idle = seen;
  changed_.notify_all();
  const auto all_are = [this](const auto& is_so) { return std::all_of(workers_.begin(), workers_.end(), is_so); };
  const auto is_idle = [](const Worker& one) { return one.has_ended || one.progress_when_idle; };
  const auto is_up_to_date = [this](const Worker& one) {
    return one.has_ended || one.progress_when_idle == progress_count_;
  };
  const auto round_ended = [&] { return stop_deadline_.is_stopping() || all_are(is_up_to_date); };
  do {
    changed_.wait_for(lock, kIdleWait, [&] { return round_ended() || (progress_count_ != seen && all_are(is_idle)); });
  } while (!round_ended() && progress_count_ == seen);
  if (round_ended()) {
    if (full_scan_round_ != 0 && full_scan_round_ == progress_count_) return NextAction::end;
    full_scan_round_ = ++progress_count_;  // Now no worker is up to date, so a new round begins.
    changed_.notify_all();
  }
  own.progress_when_idle.reset();
  return std::exchange(own.last_full_scan_round, full_scan_round_) != full_scan_round_ ? NextAction::scan_fully
                                                                                       : NextAction::claim;
}

void DrainCoordinator::mark_worker_ended(std::size_t worker) {
  const std::lock_guard lock(mutex_);
  workers_[worker].has_ended = true;
  changed_.notify_all();
}

void DrainCoordinator::notify_of_stop() noexcept {
  const std::lock_guard lock(mutex_);
  changed_.notify_all();
}

}  // namespace waybill
