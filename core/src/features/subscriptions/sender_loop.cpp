// An event loop in which one thread delivers to all webhook subscriptions, and the transport that opens a
// subscription's destination at its first use. Each subscription has a Lane, which holds its claimed events and
// runs its sender. A "turn" is one non-blocking call that lets a lane begin deliveries and collect answers.
// Between turns, the loop waits in one poller for the sockets of all senders.

#include "sender_loop.hpp"

#include <algorithm>
#include <map>
#include <unordered_map>
#include <unordered_set>
#include <utility>

namespace waybill::subscribed {

void LazyTransport::try_to_open() try {
  if (!transport_ && !open_error_) open_now();
} catch (const std::exception& error) {
  open_error_ = error.what();
}

bool LazyTransport::share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) {
  if (has_poller_) return true;
  ISender* const sender = window_sender();
  if (!transport_) return true;
  has_poller_ = sender != nullptr && sender->share_poller(poller, on_ready);
  shares_thread_ = has_poller_;
  return has_poller_;
}

std::vector<Outcome> LazyTransport::deliver(std::span<const Event> events, Duration budget) {
  try_to_open();
  if (!transport_) throw TransportError(std::exchange(open_error_, std::nullopt).value_or(""));
  return transport_->deliver(events, budget);
}

ISender* LazyTransport::window_sender() {
  try_to_open();
  return transport_ ? transport_->window_sender() : nullptr;
}

/// Only the thread in run() uses this.
struct SenderLoop::LoopState {
  std::unordered_map<const Lane*, LanePtr> active_lanes;
  std::vector<const Lane*> run_queue;                 ///< These get a turn before the next wait.
  std::multimap<Duration, const Lane*> rate_wakeups;  ///< At these times a rate lets an event begin.
  /// Nothing tells a sender of a pause or an interrupt, so all lanes get a turn periodically. This is the time of
  /// the next such round.
  Duration next_advance_all_at{steady_time() + kInterruptLook};
  std::shared_ptr<IPoller> poller;
};

bool SenderLoop::add(LanePtr lane) {
  std::unique_lock lock(mutex_);
  added_lanes_.push_back(std::move(lane));
  if (!std::exchange(is_running_, true)) return true;
  lane_added_.notify_one();
  // Only the first addition wakes the poller, since the loop then takes the whole list.
  const std::shared_ptr<IPoller> poller = added_lanes_.size() == 1 ? poller_.lock() : nullptr;
  lock.unlock();
  if (poller) poller->wake();
  return false;
}

void SenderLoop::note_ready(const Lane* key) {
  std::unique_lock lock(mutex_);
  ready_lanes_.push_back(key);
  const std::shared_ptr<IPoller> poller = ready_lanes_.size() == 1 ? poller_.lock() : nullptr;
  lock.unlock();
  if (poller) poller->wake();
}

std::vector<SenderLoop::LanePtr> SenderLoop::take_blocking_lanes() {
  const std::lock_guard lock(mutex_);
  return std::exchange(blocking_lanes_, {});
}

// Takes in the lanes that other threads have added or reported as ready. If none is left to serve, it returns
// false, and the next add() asks for another run.
bool SenderLoop::take_pending_lanes(LoopState& running) {
  const std::lock_guard lock(mutex_);
  if (running.poller)
    poller_ = running.poller;
  else
    running.poller = poller_.lock();
  for (LanePtr& lane : std::exchange(added_lanes_, {})) {
    const Lane* const key = running.run_queue.emplace_back(lane.get());
    running.active_lanes[key] = std::move(lane);
  }
  running.run_queue.insert(running.run_queue.end(), ready_lanes_.begin(), ready_lanes_.end());
  ready_lanes_.clear();
  is_running_ = !running.active_lanes.empty();
  return is_running_;
}

// Gives the lane one turn. It leaves the loop when it has no events left, or if its sender turns out to block and
// so needs a thread of its own.
void SenderLoop::advance_lane(LoopState& running, const Lane* key) {
  const auto member = running.active_lanes.find(key);
  if (member == running.active_lanes.end()) return;
  const LanePtr lane = member->second;
  if (!transport_of(*lane).share_poller(running.poller, [this, key] { note_ready(key); })) {
    running.active_lanes.erase(member);
    std::unique_lock lock(mutex_);
    blocking_lanes_.push_back(lane);
    lock.unlock();
    return lane->options().on_outcomes();  // Wakes the relay, whose next step finds it a thread.
  }
  if (!lane->deliver(Duration{0}))
    running.active_lanes.erase(member);
  else if (const std::optional<Duration> wait = lane->window().time_to_paced_start())
    running.rate_wakeups.emplace(steady_time() + *wait, key);
}

void SenderLoop::run() {
  LoopState running;
  auto& [active_lanes, run_queue, rate_wakeups, next_advance_all_at, poller] = running;
  while (take_pending_lanes(running)) {
    const Duration now = steady_time();
    for (; !rate_wakeups.empty() && rate_wakeups.begin()->first <= now; rate_wakeups.erase(rate_wakeups.begin()))
      run_queue.push_back(rate_wakeups.begin()->second);
    if (now >= next_advance_all_at) {
      next_advance_all_at = now + kInterruptLook;
      for (const auto& [key, lane] : active_lanes) run_queue.push_back(key);
    }
    std::unordered_set<const Lane*> served;
    for (const Lane* key : std::exchange(run_queue, {}))
      if (served.insert(key).second) advance_lane(running, key);
    if (!take_pending_lanes(running)) return;
    const Duration next =
        rate_wakeups.empty() ? next_advance_all_at : std::min(next_advance_all_at, rate_wakeups.begin()->first);
    const Duration wait = run_queue.empty() ? std::max(Duration{0}, next - steady_time()) : Duration{0};
    // Without a poller, only destinations that can't be opened are left, and their rates make them wait.
    if (poller) {
      poller->poll(wait);
    } else {
      std::unique_lock lock(mutex_);
      lane_added_.wait_for(lock, wait, [this] { return !added_lanes_.empty(); });
    }
  }
}

}  // namespace waybill::subscribed
