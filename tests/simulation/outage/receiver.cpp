#include "simulation/outage/receiver.hpp"

#include "simulation/demand.hpp"

namespace waybill::simulation::outage {

std::vector<Outcome> Receiver::deliver(std::span<const Event> /*events*/, Duration /*budget*/) {
  throw Violation{"window", relay_ + " delivers a batch, though its transport has a sender"};
}

void Receiver::advance(IWindow& window, Duration /*wait*/) {
  Timeline& timeline = stage_.timeline;
  if (!call_in_) {
    fill_slots(window);
    timeline.run_for(requests_.empty() ? kStepTakes : requests_.begin()->first - timeline.now());
  }
  while (!requests_.empty() && requests_.begin()->first <= timeline.now())
    end(window, requests_.extract(requests_.begin()).mapped());
  fill_slots(window);
  if (requests_.empty()) begun_ = 0;
}

void Receiver::fill_slots(IWindow& window) {
  const Setting& setting = stage_.setting;
  const Timestamp now = stage_.timeline.now();
  while (requests_.size() < slots()) {
    BegunEvent* const next = window.begin_next();
    if (next == nullptr) return;
    const Event& event = *next->event;
    const std::size_t place = place_of(event);
    stage_.tell(relay_, [&] {
      return "begins " + event.event_no + '/' + event.aggregate_id + ", attempts " + std::to_string(event.retry_count);
    });
    stage_.referee.begun(place);
    if (!setting.events[place].is_spared) {
      ++begun_;
      const Timestamp until = std::max(all_wait_until_, waits_until_[place]);
      demand(now >= until, "retry-after", [&] {
        return relay_ + " sends event " + event.event_no + " at " + setting.when(now) +
               ", but was told to wait until " + setting.when(until);
      });
    }
    const Duration length = stage_.chance.between(setting.answer_takes / 2, setting.answer_takes);
    requests_.emplace(now + length, Request{next, place, setting.is_troubled(setting.events[place], now)});
    if (call_in_) call_in_(length);
  }
}

Outcome Receiver::answer(const Request& request) const {
  const Setting& setting = stage_.setting;
  if (setting.events[request.place].is_bad) return Outcome::retry("HTTP 500: bad event");
  if (!request.is_troubled) return Outcome::delivered();
  if (setting.trouble == Trouble::fails) return Outcome::retry("HTTP 500", setting.retry_after);
  if (setting.trouble == Trouble::refuses) return Outcome::unavailable("refused");
  Outcome outcome = Outcome::unavailable("HTTP 503", setting.retry_after);
  outcome.in_doubt = begun_ == 1;
  outcome.maybe_all = setting.of_endpoint && !setting.retry_after;
  return outcome;
}

void Receiver::end(IWindow& window, const Request& request) {
  Outcome outcome = answer(request);
  outcome.endpoint = shared_by();
  if (outcome.retry_after) {
    Timestamp& until = outcome.kind == Outcome::Kind::retry ? waits_until_[request.place] : all_wait_until_;
    until = stage_.timeline.now() + *outcome.retry_after;
    stage_.history.count("Retry-After");
  }
  const bool has_arrived = outcome.kind == Outcome::Kind::delivered;
  stage_.history.count(has_arrived ? "delivery" : "failed request");
  stage_.tell(relay_, [&] {
    return "ends " + request.delivery->event->event_no + ": " + (has_arrived ? "delivered" : outcome.reason) +
           (outcome.in_doubt ? ", in doubt" : "");
  });
  stage_.referee.ended(request.place, outcome);
  window.end(*request.delivery, std::move(outcome));
}

}  // namespace waybill::simulation::outage
