#include "service/shared_destination.hpp"

#include <algorithm>
#include <utility>

namespace waybill {
namespace {

bool knows_no_store(std::string_view url) {
  return url.starts_with("stdout:") || url.starts_with("exec:") || url.starts_with("zmq+");
}

}  // namespace

class SharedDestination::Borrower final : public ITransport {
 public:
  Borrower(SharedDestination& destination, std::unique_ptr<ITransport> own)
      : destination_(destination), own_(std::move(own)) {}

  // The wait takes nothing from the budget, or a crowd would make deliveries time out and count as attempts. The
  // heartbeat extends the leases meanwhile.
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    const bool was_down = destination_.gate_->is_down();
    Lent lent;
    if (!destination_.take_turn(ticket_, lent)) return untried(events);
    try {
      // Those who queued before an outage need not each find it out.
      const bool went_down = !was_down && destination_.gate_->is_down();
      std::vector<Outcome> outcomes = went_down ? untried(events) : (own_ ? own_ : lent)->deliver(events, budget);
      destination_.give_back(std::move(lent));
      return outcomes;
    } catch (...) {
      destination_.give_back(std::move(lent));
      throw;
    }
  }
  [[nodiscard]] std::string finished() const override { return own_ ? own_->finished() : destination_.finished(); }

 private:
  static std::vector<Outcome> untried(std::span<const Event> events) {
    std::vector<Outcome> outcomes(events.size(), Outcome::not_attempted("waits for its turn among the stores"));
    return outcomes;
  }

  SharedDestination& destination_;
  std::unique_ptr<ITransport> own_;
  std::uint64_t ticket_{0};
};

SharedDestination::SharedDestination(const RouteOptions& route, unsigned workers, Duration patience)
    : route_(route),
      workers_(workers),
      patience_(patience),
      is_pooled_(knows_no_store(route.url)),
      gate_(route.policy.make_gate()) {}

bool SharedDestination::serves(const RouteOptions& route) const {
  const BreakerOptions theirs = route.policy.breaker_options();
  const BreakerOptions ours = route_.policy.breaker_options();
  return route.pattern == route_.pattern && route.url == route_.url && route.policy.rate == route_.policy.rate &&
         route.workers == route_.workers && theirs.first_pause == ours.first_pause &&
         theirs.max_pause == ours.max_pause;
}

// zmq+pub is refused without replay= too: positions of several stores would keep falling back, and each time the
// subscribers would report a gap.
void SharedDestination::add_store() {
  if (++stores_ > 1 && route_.url.starts_with("zmq+pub"))
    throw ConfigError("route '" + route_.name() +
                      "' is that of several stores, but the positions and the replay of zmq+pub are those of one: give "
                      "each store a [[store.route]] with an address of its own, or use zmq+ack");
}

void SharedDestination::fill_pool(const Open& open) {
  const std::lock_guard lock(mutex_);
  while (is_shared() && free_.size() < workers_) free_.push_back(is_pooled_ ? open() : nullptr);
}

std::unique_ptr<ITransport> SharedDestination::connect(const Open& open_own) {
  if (!is_shared()) return open_own();
  return std::make_unique<Borrower>(*this, is_pooled_ ? nullptr : open_own());
}

void SharedDestination::end_turns() {
  const std::lock_guard lock(mutex_);
  ended_ = true;
  changed_.notify_all();
}

void SharedDestination::close_pool() {
  const std::lock_guard lock(mutex_);
  free_.clear();
}

// Turns go by the order of arrival, so that a store with a backlog can't keep a quiet one out.
bool SharedDestination::take_turn(std::uint64_t& ticket, Lent& lent) {
  std::unique_lock lock(mutex_);
  if (ticket == 0) ticket = ++tickets_;
  queue_.insert(std::lower_bound(queue_.begin(), queue_.end(), ticket), ticket);
  const auto is_next = [&] { return !free_.empty() && queue_.front() == ticket; };
  const bool has_turn = changed_.wait_for(lock, patience_, [&] { return ended_ || is_next(); }) && !ended_;
  queue_.erase(std::lower_bound(queue_.begin(), queue_.end(), ticket));
  if (has_turn) {
    ticket = 0;
    lent = std::move(free_.back());
    free_.pop_back();
  }
  if (!free_.empty()) changed_.notify_all();
  return has_turn;
}

void SharedDestination::give_back(Lent lent) {
  const std::lock_guard lock(mutex_);
  free_.push_back(std::move(lent));
  changed_.notify_all();
}

// A transport that is lent is asked when its borrower's step ends.
std::string SharedDestination::finished() const {
  const std::lock_guard lock(mutex_);
  for (const Lent& transport : free_)
    if (std::string why = transport->finished(); !why.empty()) return why;
  return {};
}

}  // namespace waybill
