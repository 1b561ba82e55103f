#include "simulation/destination.hpp"

#include <set>

namespace waybill::simulation {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr const char* kOutcomes[]{"delivered", "to be retried", "rejected", "unavailable", "not attempted"};

}  // namespace

void SimulatedTransport::note(const Event& event, const Outcome& outcome) {
  world_.tell(process_.caller.name,
              [&] { return event.event_no + " is " + kOutcomes[static_cast<std::size_t>(outcome.kind)]; });
  world_.auditor.answered(event, outcome, world_.timeline.now() + world_.clock->step_by() + process_.skew);
}

// Others go on meanwhile, and so does this relay's heartbeat, unless the whole process stands still.
Duration SimulatedTransport::draw_length() {
  Chance& chance = world_.chance;
  Duration length = chance.between(milliseconds{1}, milliseconds{50});
  const bool slow = chance.permille(world_.faults.slow);
  const bool stopped = chance.permille(500);
  if (slow) {
    length = chance.between(world_.scenario.lease / 2, world_.scenario.lease * 3);
    world_.history.count(stopped ? "stopped in a delivery" : "slow delivery");
    if (stopped) process_.asleep_until = world_.timeline.now() + length;
  }
  return length;
}

void SimulatedTransport::take_time() {
  world_.timeline.run_for(draw_length());
  if (process_.killed) throw Crash{};
}

bool SimulatedTransport::is_down() {
  Timestamp& until = world_.destination_down_until[destination_];
  const bool falls = world_.chance.permille(world_.faults.down);
  if (falls) until = world_.timeline.now() + world_.chance.between(seconds{1}, seconds{40});
  return world_.timeline.now() < until;
}

void SimulatedTransport::fail_all(std::span<const Event> events, const char* why) {
  for (const Event& event : events) note(event, Outcome::unavailable(why));
  throw TransportError(why);
}

void SimulatedTransport::break_off(std::span<const Event> events) {
  switch (world_.chance.between(0, 5)) {
    case 0:
      world_.history.count("destination lost half-way");
      fail_all(events, "connection reset");
    case 1:
      world_.history.count("killed in a delivery");
      throw Crash{};
    case 2:
      world_.history.count("outcomes missing");
      return;
    default:
      world_.history.count("transport broke");
      // A relay tries events one by one after this, so only the last of them has an outcome.
      if (events.size() == 1) note(events.front(), Outcome::retry("broken"));
      throw std::runtime_error("broken");
  }
}

Outcome SimulatedTransport::deliver_one(const Event& event) {
  Chance& chance = world_.chance;
  const bool fails = chance.permille(world_.faults.fails);
  const int how = chance.between(0, 5);
  const Duration wish = chance.between(Duration{0}, kLongestWish);
  if (!fails || how == 0) world_.auditor.reached(event);
  if (!fails) return Outcome::delivered();
  switch (how) {
    case 0:
      world_.history.count("delivered, answer lost");
      return Outcome::retry("timeout");
    case 1:
      return Outcome::rejected("400");
    case 2:
      return Outcome::unavailable("503", wish);
    case 3:
      return Outcome::retry("429", wish);
    default:
      return Outcome::retry("500");
  }
}

std::vector<Outcome> SimulatedTransport::deliver(std::span<const Event> events, Duration budget) {
  world_.auditor.offered(destination_, events, budget);
  take_time();
  if (is_down()) {
    world_.history.count("destination down");
    fail_all(events, "connection refused");
  }
  const bool breaks = world_.chance.permille(world_.faults.breaks);
  const auto last = static_cast<int>(events.size()) - 1;
  const auto breaks_at = static_cast<std::size_t>(world_.chance.between(0, last));
  std::vector<Outcome> outcomes;
  std::set<std::string> stopped;
  for (const Event& event : events) {
    if (breaks && outcomes.size() == breaks_at) {
      break_off(events);
      break;
    }
    const std::string aggregate = event.aggregate_type + '/' + event.aggregate_id;
    outcomes.push_back(stopped.count(aggregate) != 0 ? Outcome::not_attempted("behind a failure") : deliver_one(event));
    if (outcomes.back().kind != Outcome::Kind::delivered) stopped.insert(aggregate);
  }
  for (std::size_t at = 0; at < outcomes.size(); ++at) note(events[at], outcomes[at]);
  return outcomes;
}

void SimulatedTransport::break_down() {
  const int how = world_.chance.between(0, 5);
  if (how == 0) {
    world_.history.count("killed in a delivery");
    throw Crash{};
  }
  world_.history.count("sender broke");
  // Any other exception costs the event that began last an attempt, and the others nothing.
  std::vector<const Event*> last;
  Timestamp latest{};
  for (const auto& [end, request] : under_way_) latest = std::max(latest, request.begun);
  for (const auto& [end, request] : under_way_)
    if (request.begun == latest) last.push_back(request.delivery->event);
  if (how >= 3 && last.size() == 1) {
    note(*last.front(), Outcome::retry("broken"));
    throw std::runtime_error("broken");
  }
  for (const auto& [end, request] : under_way_)
    note(*request.delivery->event, Outcome::unavailable("connection reset"));
  throw TransportError("connection reset");
}

void SimulatedTransport::advance(IWindow& window, Duration /*wait*/) {
  const Timestamp now = world_.timeline.now();
  // A slow delivery is a fault, and ends with the others.
  const bool is_cured = std::exchange(has_seen_faults_, world_.has_faults) && !world_.has_faults;
  const Timestamp until = is_cured ? Timestamp::max() : now;
  while (!under_way_.empty() && under_way_.begin()->first <= until) {
    if (world_.chance.permille(world_.faults.breaks)) break_down();
    BegunEvent& delivery = *under_way_.extract(under_way_.begin()).mapped().delivery;
    Outcome outcome = is_down() ? Outcome::unavailable("connection refused") : deliver_one(*delivery.event);
    note(*delivery.event, outcome);
    window.end(delivery, std::move(outcome));
  }
  while (under_way_.size() < slots()) {
    BegunEvent* const next = window.begin_next();
    if (next == nullptr) return;
    world_.tell(process_.caller.name, [&] { return "begins " + next->event->event_no; });
    world_.auditor.offered(destination_, {next->event, 1}, next->budget);
    if (!under_way_.empty()) world_.history.count("several slots in use");
    const Duration length = draw_length();
    under_way_.emplace(now + length, Request{next, now});
    call_in_(length);
  }
}

}  // namespace waybill::simulation
