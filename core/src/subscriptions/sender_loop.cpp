// An event loop in which one thread delivers to all webhook subscriptions, and the transport that opens a
// subscription's destination at its first use. Each subscription has a Dispatcher, which holds its claimed events and
// runs its sender. A "turn" is one non-blocking call that lets a dispatcher begin deliveries and collect answers.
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
  std::unordered_map<const Dispatcher*, DispatcherPtr> active_dispatchers;
  std::vector<const Dispatcher*> run_queue;                 ///< These get a turn before the next wait.
  std::multimap<Duration, const Dispatcher*> rate_wakeups;  ///< At these times a rate lets an event begin.
  /// Nothing tells a sender of a pause or an interrupt, so all dispatchers get a turn periodically. This is the time of
  /// the next such round.
  Duration next_advance_all_at{steady_time() + kInterruptLook};
  std::shared_ptr<IPoller> poller;
};

bool SenderLoop::add(DispatcherPtr dispatcher) {
  std::unique_lock lock(mutex_);
  added_dispatchers_.push_back(std::move(dispatcher));
  if (!std::exchange(is_running_, true)) return true;
  dispatcher_added_.notify_one();
  // Only the first addition wakes the poller, since the loop then takes the whole list.
  const std::shared_ptr<IPoller> poller = added_dispatchers_.size() == 1 ? poller_.lock() : nullptr;
  lock.unlock();
  if (poller) poller->wake();
  return false;
}

void SenderLoop::note_ready(const Dispatcher* key) {
  std::unique_lock lock(mutex_);
  ready_dispatchers_.push_back(key);
  const std::shared_ptr<IPoller> poller = ready_dispatchers_.size() == 1 ? poller_.lock() : nullptr;
  lock.unlock();
  if (poller) poller->wake();
}

std::vector<SenderLoop::DispatcherPtr> SenderLoop::take_blocking_dispatchers() {
  const std::lock_guard lock(mutex_);
  return std::exchange(blocking_dispatchers_, {});
}

// Takes in the dispatchers that other threads have added or reported as ready. If none is left to serve, it returns
// false, and the next add() asks for another run.
bool SenderLoop::take_pending_dispatchers(LoopState& running) {
  const std::lock_guard lock(mutex_);
  if (running.poller)
    poller_ = running.poller;
  else
    running.poller = poller_.lock();
  for (DispatcherPtr& dispatcher : std::exchange(added_dispatchers_, {})) {
    const Dispatcher* const key = running.run_queue.emplace_back(dispatcher.get());
    running.active_dispatchers[key] = std::move(dispatcher);
  }
  running.run_queue.insert(running.run_queue.end(), ready_dispatchers_.begin(), ready_dispatchers_.end());
  ready_dispatchers_.clear();
  is_running_ = !running.active_dispatchers.empty();
  return is_running_;
}

// Gives the dispatcher one turn. It leaves the loop when it has no events left, or if its sender turns out to block and
// so needs a thread of its own.
void SenderLoop::advance_dispatcher(LoopState& running, const Dispatcher* key) {
  const auto member = running.active_dispatchers.find(key);
  if (member == running.active_dispatchers.end()) return;
  const DispatcherPtr dispatcher = member->second;
  if (!transport_of(*dispatcher).share_poller(running.poller, [this, key] { note_ready(key); })) {
    running.active_dispatchers.erase(member);
    std::unique_lock lock(mutex_);
    blocking_dispatchers_.push_back(dispatcher);
    lock.unlock();
    return dispatcher->options().on_outcomes();  // Wakes the relay, whose next step finds it a thread.
  }
  if (!dispatcher->deliver(Duration{0}))
    running.active_dispatchers.erase(member);
  else if (const std::optional<Duration> wait = dispatcher->route_window().window().time_to_paced_start())
    running.rate_wakeups.emplace(steady_time() + *wait, key);
}

void SenderLoop::run() {
  LoopState running;
  auto& [active_dispatchers, run_queue, rate_wakeups, next_advance_all_at, poller] = running;
  while (take_pending_dispatchers(running)) {
    const Duration now = steady_time();
    for (; !rate_wakeups.empty() && rate_wakeups.begin()->first <= now; rate_wakeups.erase(rate_wakeups.begin()))
      run_queue.push_back(rate_wakeups.begin()->second);
    if (now >= next_advance_all_at) {
      next_advance_all_at = now + kInterruptLook;
      for (const auto& [key, dispatcher] : active_dispatchers) run_queue.push_back(key);
    }
    std::unordered_set<const Dispatcher*> served;
    for (const Dispatcher* key : std::exchange(run_queue, {}))
      if (served.insert(key).second) advance_dispatcher(running, key);
    if (!take_pending_dispatchers(running)) return;
    const Duration next =
        rate_wakeups.empty() ? next_advance_all_at : std::min(next_advance_all_at, rate_wakeups.begin()->first);
    const Duration wait = run_queue.empty() ? std::max(Duration{0}, next - steady_time()) : Duration{0};
    // Without a poller, only destinations that can't be opened are left, and their rates make them wait.
    if (poller) {
      poller->poll(wait);
    } else {
      std::unique_lock lock(mutex_);
      dispatcher_added_.wait_for(lock, wait, [this] { return !added_dispatchers_.empty(); });
    }
  }
}

}  // namespace waybill::subscribed
