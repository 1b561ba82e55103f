// Lets several stores of one service deliver to the same destination within one limit of concurrent deliveries. Each
// worker's transport is wrapped in a PermitLimitedTransport, which limits it in one of two ways:
// - A transport that delivers whole batches waits for a permit, or "turn", before each batch. There are as many as the
//   route has workers, and each is an element of `free_transports_`: a pooled transport, or null if the worker uses its
//   own.
// - A transport with a sender, which takes events one by one, needs a "slot" for each delivery. All stores together get
//   as many slots as the route's workers would have in one store.
//
// Both are given out in the order of arrival, for which a waiter draws a "ticket" from a rising counter.

#include "service/shared_destination.hpp"

#include <algorithm>
#include <utility>

#include "base/url/scheme_traits.hpp"
#include "waybill/sender.hpp"

namespace waybill {

/// A decorator of one store's sender that lets it begin a delivery only if one of the slots that all stores share is
/// free. Senders that were refused a slot are served in the order of their arrival, so that a store with a backlog
/// can't starve a quiet one.
class SharedDestination::SlotLimitedSender final : public ForwardingSender {
 public:
  SlotLimitedSender(SharedDestination& destination, ISender& own)
      : ForwardingSender(own), shared_destination_(destination), own_slots_(own.slots()) {}
  ~SlotLimitedSender() override {
    const std::lock_guard lock(shared_destination_.mutex_);
    leave_queue();
    free_slots(own_slots_taken_);
  }
  SlotLimitedSender(const SlotLimitedSender&) = delete;
  SlotLimitedSender& operator=(const SlotLimitedSender&) = delete;

  // Runs the inner sender, whose calls on the window pass through the private methods below. If it was refused a slot
  // and has no delivery of its own to wait for, this waits for a slot in its place. If a slot is free by then, the
  // inner sender runs once more.
  //
  // A sender stays in the queue only during this call: if no further call came, it would block the others. It keeps its
  // ticket, and so gets its place back in the next call.
  void advance(IWindow& window, Duration wait) override {
    has_ended_delivery_ = false;
    ForwardingSender::advance(window, wait);
    std::unique_lock lock(shared_destination_.mutex_);
    if (!shared_destination_.slot_queue_.contains(ticket_)) return;
    if (own_slots_taken_ == 0 && !has_ended_delivery_)
      wake_signal_.wait_for(lock, std::min<Duration>(wait, kInterruptLook),
                            [this] { return woken_ || may_take_slot(); });
    woken_ = false;
    if (may_take_slot()) {
      lock.unlock();
      ForwardingSender::advance(window, Duration{0});
      lock.lock();
    }
    const bool is_served = may_take_slot();
    leave_queue();
    if (is_served) ticket_ = 0;
  }

  void wake() noexcept override {
    ForwardingSender::wake();
    const std::lock_guard lock(shared_destination_.mutex_);
    woken_ = true;
    wake_signal_.notify_one();
  }

  void abandon() noexcept override {
    ForwardingSender::abandon();
    const std::lock_guard lock(shared_destination_.mutex_);
    leave_queue();
    free_slots(own_slots_taken_);
  }

 private:
  BegunEvent* begin_next() override {
    if (!take_slot()) return nullptr;
    BegunEvent* next = ForwardingSender::begin_next();
    if (next != nullptr) return next;
    const std::lock_guard lock(shared_destination_.mutex_);
    leave_queue();
    ticket_ = 0;
    free_slots(1);
    return nullptr;
  }

  BegunEvent* begin_follower(BegunEvent& last) override {
    BegunEvent* next = ForwardingSender::begin_follower(last);
    if (next == nullptr || take_slot()) return next;
    ForwardingSender::put_back(*next);
    return nullptr;
  }

  void end(BegunEvent& delivery, Outcome outcome) override {
    ForwardingSender::end(delivery, std::move(outcome));
    has_ended_delivery_ = true;
    const std::lock_guard lock(shared_destination_.mutex_);
    free_slots(1);
  }

  void put_back(BegunEvent& delivery) override {
    ForwardingSender::put_back(delivery);
    const std::lock_guard lock(shared_destination_.mutex_);
    free_slots(1);
  }

  /// Takes a slot, or joins the queue and returns false. The first in the queue keeps its place while slots are free
  /// and it has room, so that a broker gets many events at once.
  bool take_slot() {
    const std::lock_guard lock(shared_destination_.mutex_);
    if (!may_take_slot()) {
      if (ticket_ == 0) ticket_ = ++shared_destination_.last_ticket_;
      shared_destination_.slot_queue_.emplace(ticket_, this);
      return false;
    }
    ++shared_destination_.slots_taken_;
    if (++own_slots_taken_ >= own_slots_ || !has_free_slot()) leave_queue();
    if (!shared_destination_.slot_queue_.contains(ticket_)) ticket_ = 0;
    return true;
  }

  // The caller of the following methods must hold the destination's mutex.

  [[nodiscard]] bool has_free_slot() const {
    return shared_destination_.slots_taken_ < shared_destination_.worker_count_ * own_slots_;
  }

  [[nodiscard]] bool may_take_slot() const {
    const auto& queue = shared_destination_.slot_queue_;
    return has_free_slot() && (queue.empty() || (ticket_ != 0 && ticket_ <= queue.begin()->first));
  }

  void leave_queue() {
    if (shared_destination_.slot_queue_.erase(ticket_) != 0) wake_next_waiter();
  }

  void free_slots(std::size_t count) {
    const bool were_all_taken = !has_free_slot();
    own_slots_taken_ -= count;
    shared_destination_.slots_taken_ -= count;
    if (were_all_taken) wake_next_waiter();
  }

  void wake_next_waiter() const {
    if (shared_destination_.slot_queue_.empty() || !has_free_slot()) return;
    SlotLimitedSender& next = *shared_destination_.slot_queue_.begin()->second;
    if (&next == this) return;
    next.ForwardingSender::wake();
    next.wake_signal_.notify_one();
  }

  SharedDestination& shared_destination_;
  const std::size_t own_slots_;
  std::size_t own_slots_taken_{0};
  std::uint64_t ticket_{0};  ///< 0: it has not been refused a slot since it last got one.
  bool has_ended_delivery_{false};
  bool woken_{false};
  std::condition_variable wake_signal_;
};

// The transport of a worker whose destination is shared. It waits for a turn, and then delivers with its own transport
// or with one from the pool.
class SharedDestination::PermitLimitedTransport final : public ITransport {
 public:
  PermitLimitedTransport(SharedDestination& destination, std::unique_ptr<ITransport> own)
      : destination_(destination), own_transport_(std::move(own)) {}

  // The wait for a turn does not count against the budget, or contention would make deliveries time out and use up
  // attempts. The heartbeat extends the leases meanwhile.
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    const bool was_down = destination_.gate_->is_down();
    PooledTransport lent;
    if (!destination_.acquire_permit(ticket_, lent)) return not_attempted_outcomes(events);
    try {
      // If the destination went down during the wait, there is no need for every waiting worker to find that out.
      const bool went_down = !was_down && destination_.gate_->is_down();
      std::vector<Outcome> outcomes = went_down ? not_attempted_outcomes(events)
                                                : (own_transport_ ? own_transport_ : lent)->deliver(events, budget);
      destination_.release_permit(std::move(lent));
      return outcomes;
    } catch (...) {
      destination_.release_permit(std::move(lent));
      throw;
    }
  }
  [[nodiscard]] std::string finished() const override {
    return own_transport_ ? own_transport_->finished() : destination_.finish_reason();
  }
  [[nodiscard]] ISender* window_sender() override {
    ISender* own = own_transport_ ? own_transport_->window_sender() : nullptr;
    if (own == nullptr || traits_of_scheme(destination_.route_.url).limits_own_concurrency) return own;
    if (!slot_limited_sender_) slot_limited_sender_ = std::make_unique<SlotLimitedSender>(destination_, *own);
    return slot_limited_sender_.get();
  }

 private:
  static std::vector<Outcome> not_attempted_outcomes(std::span<const Event> events) {
    std::vector<Outcome> outcomes(events.size(), Outcome::not_attempted("waits for its turn among the stores"));
    return outcomes;
  }

  SharedDestination& destination_;
  std::unique_ptr<ITransport> own_transport_;
  std::unique_ptr<SlotLimitedSender> slot_limited_sender_;
  std::uint64_t ticket_{0};
};

SharedDestination::SharedDestination(const RouteOptions& route, unsigned workers, Duration max_wait)
    : route_(route),
      worker_count_(workers),
      max_wait_(max_wait),
      is_pooled_(traits_of_scheme(route.url).is_shared_by_stores),
      gate_(route.policy.make_gate()) {}

bool SharedDestination::matches_route(const RouteOptions& route) const {
  const BreakerOptions theirs = route.policy.breaker_options();
  const BreakerOptions ours = route_.policy.breaker_options();
  return route.pattern == route_.pattern && route.url == route_.url && route.policy.rate == route_.policy.rate &&
         route.workers == route_.workers && theirs.first_pause == ours.first_pause &&
         theirs.max_pause == ours.max_pause && route.event_types == route_.event_types;
}

void SharedDestination::add_store() {
  if (++store_count_ > 1 && traits_of_scheme(route_.url).requires_single_store)
    throw ConfigError("route '" + route_.name() +
                      "' is that of several stores, but the positions and the replay of zmq+pub are those of one: give "
                      "each store a [[store.route]] with an address of its own, or use zmq+ack");
}

void SharedDestination::fill_pool(const TransportFactory& open) {
  const std::lock_guard lock(mutex_);
  while (is_shared() && free_transports_.size() < worker_count_)
    free_transports_.push_back(is_pooled_ ? open() : nullptr);
}

std::unique_ptr<ITransport> SharedDestination::connect(const TransportFactory& open_own) {
  if (!is_shared()) return open_own();
  return std::make_unique<PermitLimitedTransport>(*this, is_pooled_ ? nullptr : open_own());
}

void SharedDestination::stop_granting_permits() {
  const std::lock_guard lock(mutex_);
  is_stopped_ = true;
  changed_.notify_all();
}

void SharedDestination::close_pool() {
  const std::lock_guard lock(mutex_);
  free_transports_.clear();
}

// Turns go by the order of arrival, so that a store with a backlog can't keep a quiet one out.
bool SharedDestination::acquire_permit(std::uint64_t& ticket, PooledTransport& lent) {
  std::unique_lock lock(mutex_);
  if (ticket == 0) ticket = ++last_ticket_;
  waiting_tickets_.insert(std::lower_bound(waiting_tickets_.begin(), waiting_tickets_.end(), ticket), ticket);
  const auto is_next = [&] { return !free_transports_.empty() && waiting_tickets_.front() == ticket; };
  const bool has_turn = changed_.wait_for(lock, max_wait_, [&] { return is_stopped_ || is_next(); }) && !is_stopped_;
  waiting_tickets_.erase(std::lower_bound(waiting_tickets_.begin(), waiting_tickets_.end(), ticket));
  if (has_turn) {
    ticket = 0;
    lent = std::move(free_transports_.back());
    free_transports_.pop_back();
  }
  if (!free_transports_.empty()) changed_.notify_all();
  return has_turn;
}

void SharedDestination::release_permit(PooledTransport lent) {
  const std::lock_guard lock(mutex_);
  free_transports_.push_back(std::move(lent));
  changed_.notify_all();
}

// Only the idle transports are asked. One that is lent out is asked when its borrower's step ends.
std::string SharedDestination::finish_reason() const {
  const std::lock_guard lock(mutex_);
  for (const PooledTransport& transport : free_transports_)
    if (std::string why = transport->finished(); !why.empty()) return why;
  return {};
}

}  // namespace waybill
