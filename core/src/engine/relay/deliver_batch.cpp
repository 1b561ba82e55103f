// Implements the blocking call ITransport::deliver() for a transport that has an ISender, which sends events one by one
// and has several in flight. It puts the batch into a temporary Window (the buffer that hands out events in their
// order), and runs the sender until every event has an outcome.

#include <set>
#include <utility>

#include "core/internal/shortest_try.hpp"
#include "engine/flow/failure.hpp"
#include "engine/relay/window.hpp"

namespace waybill {
namespace {

/// Gives each delivery what is left of the batch's time, and begins none for an endpoint that is unavailable.
class BatchDeadlineSender final : public ForwardingSender {
 public:
  BatchDeadlineSender(ISender& inner, Duration end, Duration timeout)
      : ForwardingSender(inner), batch_deadline_(end), timeout_(timeout) {}

 private:
  BegunEvent* begin_next() override {
    BegunEvent* next = ForwardingSender::begin_next();
    for (; next != nullptr && is_endpoint_unavailable(*next->event); next = ForwardingSender::begin_next())
      ForwardingSender::end(*next, Outcome::not_attempted("the destination takes nothing now"));
    return apply_batch_deadline(next);
  }
  [[nodiscard]] bool is_endpoint_unavailable(const Event& event) const {
    return is_destination_down_ ||
           (!unavailable_endpoints_.empty() && unavailable_endpoints_.contains(Endpoint::of(endpoint_fields_, event)));
  }
  void record_endpoint_outcome(const Event& event, const Outcome& outcome) {
    if (outcome.endpoint.any()) endpoint_fields_ = outcome.endpoint;
    if (outcome.kind != Outcome::Kind::unavailable || costs_attempt_unless_down(outcome)) return;
    is_destination_down_ = is_destination_down_ || !outcome.endpoint.any();
    unavailable_endpoints_.insert(Endpoint::of(endpoint_fields_, event));
  }
  BegunEvent* begin_follower(BegunEvent& last) override {
    return apply_batch_deadline(ForwardingSender::begin_follower(last));
  }
  /// Sets the delivery's budget to the time that the batch has left, and notes if earlier ones have cut it short.
  BegunEvent* apply_batch_deadline(BegunEvent* delivery) {
    if (delivery == nullptr) return nullptr;
    delivery->budget = std::max(Duration{0}, batch_deadline_ - steady_time());
    if (has_any_delivery_ended_ && delivery->budget < timeout_) deliveries_with_short_timeout_.insert(delivery);
    return delivery;
  }
  // A delivery that had less than the full timeout and failed at the batch's deadline (within 2% of its budget) may
  // have failed only for lack of time. It loses no attempt, and gets another chance in a later batch.
  void end(BegunEvent& delivery, Outcome outcome) override {
    has_any_delivery_ended_ = true;
    if (outcome.kind == Outcome::Kind::retry && !outcome.retry_after &&
        deliveries_with_short_timeout_.contains(&delivery) && steady_time() >= batch_deadline_ - delivery.budget / 50)
      outcome = Outcome::not_attempted("the batch's time was up");
    record_endpoint_outcome(*delivery.event, outcome);
    ForwardingSender::end(delivery, std::move(outcome));
  }

  Duration batch_deadline_;
  Duration timeout_;
  bool has_any_delivery_ended_{false};
  std::set<const BegunEvent*>
      deliveries_with_short_timeout_;  ///< The deliveries that got less time than the transport's timeout.
  EndpointFields endpoint_fields_{shared_by()};
  std::set<Endpoint> unavailable_endpoints_;
  bool is_destination_down_{false};
};

}  // namespace

std::vector<Outcome> deliver_batch(ISender& sender, std::span<const Event> events, Duration budget, Duration timeout) {
  if (events.empty()) return {};
  const Duration end = steady_time() + budget;
  Window window(steady_time);
  window.set_sender(sender.slots());
  window.add_borrowed(events, {.start_deadline = end - shortest_try(timeout, budget) + Duration{1}});
  BatchDeadlineSender limited(sender, end, timeout);
  try {
    do {
      limited.advance(window, kInterruptLook);
      // At a pause, the waiting events end here as not attempted. The sender may never ask for them, since it has no
      // free slot while other senders that share its slots hang.
      if (is_delivery_paused()) window.give_back();
      (void)window.release_overdue_events();
    } while (window.end_send_round().has_events_left);
  } catch (...) {
    sender.abandon();
    throw;
  }
  return std::move(window.take_ended().front().outcomes);
}

}  // namespace waybill
