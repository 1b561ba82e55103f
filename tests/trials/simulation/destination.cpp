#include "simulation/destination.hpp"

#include <algorithm>

#include "simulation/demand.hpp"

namespace waybill::simulation {
namespace {

constexpr const char* kOutcomes[]{"delivered", "to be retried", "rejected", "unavailable", "not attempted"};
constexpr const char* kCauses[]{"success", "failure by chance", "bad event", "overload", "outage", "refused relay"};

}  // namespace

Destination::Destination(World& world, std::size_t number)
    : world_(world),
      number_(number),
      plan_(world.scenario.destinations[number]),
      receiver_(plan_.receiver, world.chance),
      window_judge_(world, number, links_),
      flow_judge_(world, number) {}

Link& Destination::connect() {
  world_.judge([&] { check_times(); });
  flow_judge_.connected();
  constexpr std::size_t kFirstSlots = 4;
  return links_.emplace_back(Link{*Process::current(), std::min(kFirstSlots, plan_.slots)});
}

void Destination::disconnect(Link& link) {
  world_.judge([&] { check_times(); });
  link.is_open = false;
}

void Destination::forget(const Process& process) {
  for (Link& link : links_) link.is_open = link.is_open && &link.process != &process;
}

bool Destination::is_busy(const Process& process) const {
  return std::any_of(links_.begin(), links_.end(),
                     [&](const Link& link) { return &link.process == &process && link.busy > 0; });
}

Owed& Destination::owed(const Event& event) {
  Owed* const one = world_.deliveries.find(number_, event.id);
  demand(one != nullptr && one->event_no == event.event_no, "delivery",
         [&] { return event.event_no + " came to the wrong destination"; });
  return *one;
}

void Destination::begin(Link& link, const Event& event, Duration budget) {
  world_.tell([&] {
    return "begins " + event.event_no + " of " + event.aggregate_id + " for " + plan_.name + ", attempts " +
           std::to_string(event.retry_count);
  });
  world_.judge([&] {
    check_times();
    Owed& one = owed(event);
    if (!plan_.is_subscription) world_.auditor.offered(event, budget, plan_.slots == 0);
    flow_judge_.begun(link, one);
    window_judge_.begun(event);
    world_.deliveries.begun(one);
  });
  world_.note_movement();
  if (link.busy > 0) world_.history.count(plan_.slots == 0 ? "batch of several" : "several slots in use");
  if (++link.busy == link.usable_slots) link.free_since = kNever;
}

Answer Destination::request(Link& link, const Event& event, Duration timeout) {
  const Answer answer =
      receiver_.answer({event.topic.value_or(""), world_.scenario.is_bad(event), link.process.relay, timeout});
  link.answers[event.id] = answer;
  ++world_.requests;
  world_.history.count(kCauses[static_cast<std::size_t>(answer.cause)]);
  if (answer.has_arrived && answer.cause != Answer::Cause::none) world_.history.count("delivered, answer lost");
  world_.judge([&] {
    Owed& one = owed(event);
    flow_judge_.requested(one, answer);
    if (!answer.has_arrived) return;
    if (!plan_.is_subscription) world_.auditor.reached(event);
    world_.deliveries.arrived(one, event);
  });
  return answer;
}

void Destination::end(Link& link, const Event& event, const Outcome& outcome) {
  world_.tell([&] {
    return event.event_no + " is " + kOutcomes[static_cast<std::size_t>(outcome.kind)] + " at " + plan_.name +
           (outcome.kind == Outcome::Kind::delivered ? "" : ": " + outcome.reason);
  });
  const auto known = link.answers.extract(event.id);
  world_.judge([&] {
    check_times();
    Owed& one = owed(event);
    const bool has_succeeded = known && known.mapped().cause == Answer::Cause::none;
    demand(outcome.kind != Outcome::Kind::delivered || has_succeeded, "outcome",
           [&] { return event.event_no + " counts as delivered, and the receiver has not said so"; });
    if (!plan_.is_subscription) world_.auditor.answered(event, outcome, world_.clock->now());
    window_judge_.ended(event, outcome);
    const Duration wait =
        flow_judge_.ended(link, one, event, known ? known.mapped().cause : Answer::Cause::none, outcome);
    world_.deliveries.ended(one, event, outcome, wait);
  });
  world_.note_movement();
  // A relay may start slowly until an answer was so quick that a queue of all slots would be harmless.
  if (known && outcome.kind == Outcome::Kind::delivered &&
      4 * known.mapped().after * static_cast<int>(plan_.slots) < plan_.timeout)
    link.usable_slots = plan_.slots;
  if (--link.busy < link.usable_slots && link.free_since == kNever) link.free_since = elapsed();
}

void Destination::ready(Owed& one) {
  window_judge_.ready(one);
  flow_judge_.ready(one);
}

void Destination::no_longer_ready(Owed& one) {
  window_judge_.no_longer_ready(one);
  flow_judge_.no_longer_ready(one);
}

void Destination::check_times() {
  world_.deliveries.join_due_ones();
  window_judge_.check_waits();
  flow_judge_.check_waits();
}

void Destination::mend() {
  receiver_.mend();
  window_judge_.stop();
  flow_judge_.stop();
}

}  // namespace waybill::simulation
