// ITransport::deliver() for a transport that has a sender.

#include <utility>

#include "relay/window.hpp"
#include "waybill/detail/shortest_try.hpp"

namespace waybill {
namespace {

/// Gives each delivery what is left of the batch's time.
class BatchDeadline final : public ForwardingSender {
 public:
  BatchDeadline(ISender& inner, Duration end, Duration timeout)
      : ForwardingSender(inner), end_(end), timeout_(timeout) {}

 private:
  BegunEvent* begin_next() override { return limited(ForwardingSender::begin_next()); }
  BegunEvent* begin_follower(BegunEvent& last) override { return limited(ForwardingSender::begin_follower(last)); }
  BegunEvent* limited(BegunEvent* delivery) {
    if (delivery == nullptr) return nullptr;
    delivery->budget = std::max(Duration{0}, end_ - steady_time());
    if (has_ended_any_ && delivery->budget < timeout_) cut_short_.insert(delivery);
    return delivery;
  }
  // An event that fails only because earlier ones have used up the time gets another chance as the first of a batch.
  void end(BegunEvent& delivery, Outcome outcome) override {
    has_ended_any_ = true;
    if (outcome.kind == Outcome::Kind::retry && !outcome.retry_after && cut_short_.contains(&delivery) &&
        steady_time() >= end_ - delivery.budget / 50)
      outcome = Outcome::not_attempted("the batch's time was up");
    ForwardingSender::end(delivery, std::move(outcome));
  }

  Duration end_;
  Duration timeout_;
  bool has_ended_any_{false};
  std::set<const BegunEvent*> cut_short_;
};

}  // namespace

std::vector<Outcome> deliver_batch(ISender& sender, std::span<const Event> events, Duration budget, Duration timeout) {
  if (events.empty()) return {};
  const Duration end = steady_time() + budget;
  Window window(steady_time);
  window.set_slots(sender.slots());
  window.lend(events, {.begin_until = end - shortest_try(timeout, budget)});
  BatchDeadline limited(sender, end, timeout);
  try {
    do {
      limited.advance(window, kInterruptLook);
      // The sender may have no free slot to ask for, while others that it shares them with hang.
      if (is_delivery_paused()) window.give_back();
      (void)window.give_back_late();
    } while (window.end_turn().goes_on);
  } catch (...) {
    sender.abandon();
    throw;
  }
  std::size_t blocked = 0;
  return std::move(window.take_ended(blocked).front().outcomes);
}

}  // namespace waybill
