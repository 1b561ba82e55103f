#include "simulation/deliveries.hpp"

#include <algorithm>

#include "simulation/demand.hpp"
#include "simulation/destination.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::simulation {
namespace {

/// Leases are renewed after a third of their length. For as long as clocks differ by more than the rest, one relay
/// takes another's leases for expired.
bool are_clocks_too_far_apart(const World& world) {
  Duration behind{0};
  Duration ahead{0};
  for (const Process& one : world.processes) {
    if (one.is_killed || one.has_ended) continue;
    behind = std::min(behind, one.skew);
    ahead = std::max(ahead, one.skew);
  }
  return ahead - behind >= world.scenario.lease * 2 / 3;
}

bool is_scheduled(const Owed& one) { return one.scheduled_for && one.requests == 0; }
auto time_of(const Owed& one) { return std::pair(one.scheduled_for, one.id); }

/// Returns whether an event with a higher id may go before this scheduled one.
bool may_pass(const Owed& later, const Owed& scheduled) {
  if (later.scheduled_for) return time_of(later) < time_of(scheduled);
  return later.created < scheduled.scheduled_for ||
         std::any_of(later.line->events.upper_bound(later.id), later.line->events.end(), [&](const auto& entry) {
           const Owed& one = *entry.second;
           return one.scheduled_for ? time_of(one) < time_of(scheduled) : one.created < scheduled.scheduled_for;
         });
}

Owed& first_of(const Line& line) {
  Owed* first = line.events.begin()->second;
  if (!is_scheduled(*first)) return *first;
  Owed* plain = nullptr;
  for (const auto& [id, one] : line.events) {
    if (is_scheduled(*one) && time_of(*one) < time_of(*first)) first = one;
    if (!is_scheduled(*one) && plain == nullptr) plain = one;
  }
  return plain != nullptr && (plain->id < first->id || plain->scheduled_for || may_pass(*plain, *first)) ? *plain
                                                                                                         : *first;
}

}  // namespace

void Deliveries::appended(const NewEvent& event, std::int64_t id, Timestamp now) {
  const Scenario& scenario = world_.scenario;
  const std::string topic = event.topic.value_or("");
  world_.note_movement();
  for (std::size_t at = 0; at < scenario.destinations.size(); ++at) {
    const DestinationPlan& plan = scenario.destinations[at];
    if (plan.is_subscription ? plan.topics != "*" && plan.topics != topic : scenario.route_of(topic) != at) continue;
    Owed& one = all_[{at, id}] = {.id = id,
                                  .destination = at,
                                  .event_no = event.event_no,
                                  .topic = topic,
                                  .line = &lines_[{plan.is_subscription ? at : 0, event.aggregate_id}],
                                  .is_bad = plan.receiver.when_bad && scenario.is_bad(event),
                                  .is_cancelled_when_dead = event.event_type == kCancelledType,
                                  .created = event.create_time.value_or(now),
                                  .appended = now,
                                  .due = elapsed() + std::max<Duration>(0s, event.next_retry_time.value_or(now) - now)};
    one.not_before = one.due;
    await_turn(one, event.create_time.value_or(now), event.next_retry_time);
  }
}

// Where clocks have differed, a subscription may have had the event already, and that delivery goes on as it was.
void Deliveries::changed_scheduled(const Event& event, std::optional<Timestamp> due, Timestamp now) {
  for (std::size_t at = 0; at < world_.scenario.destinations.size(); ++at) {
    Owed* const one = find(at, event.id);
    if (one == nullptr) continue;
    demand(one->requests == 0 || world_.clock->disturbances() != 0, "answer",
           [&] { return event.event_no + " was changed after it had been sent"; });
    if (one->requests != 0) continue;
    world_.destinations[at]->check_times();
    scheduled_.erase({one->due, at, one->id});
    set_ready(*one, std::nullopt);
    leave_line(*one);
    one->is_taken_back = !due;
    one->not_before.reset();
    if (!due) continue;
    one->not_before = one->due = elapsed() + (*due - now);
    await_turn(*one, event.create_time, due);
  }
}

void Deliveries::await_turn(Owed& one, Timestamp created, std::optional<Timestamp> due) {
  if (world_.scenario.ordering == Ordering::none || !is_schedule(created, due)) return join_line(one, elapsed());
  one.scheduled_for = due;
  scheduled_[{one.due, one.destination, one.id}] = &one;
}

void Deliveries::join_due_ones() {
  while (!scheduled_.empty() && scheduled_.begin()->second->due <= elapsed()) {
    Owed& one = *scheduled_.extract(scheduled_.begin()).mapped();
    join_line(one, one.due);
  }
}

void Deliveries::join_line(Owed& one, Duration since) {
  one.line->events.emplace(one.id, &one);
  update_first(*one.line, since);
}

Owed* Deliveries::find(std::size_t destination, std::int64_t id) {
  const auto found = all_.find({destination, id});
  return found == all_.end() ? nullptr : &found->second;
}

void Deliveries::set_ready(Owed& one, std::optional<Duration> ready) {
  Destination& destination = *world_.destinations[one.destination];
  if (one.ready) destination.no_longer_ready(one);
  one.ready = ready;
  if (one.ready) destination.ready(one);
}

void Deliveries::leave_line(Owed& one) {
  one.line->under_way.erase(one.id);
  one.line->events.erase(one.id);
  if (one.line->first == &one) one.line->first = nullptr;
  update_first(*one.line);
}

// Even without order, a window sends the events of one aggregate one after the other. So the first one also waits for
// a later one that has passed it, as one may while the first is delayed.
void Deliveries::update_first(Line& line, Duration since) {
  if (line.events.empty()) return;
  Owed& first = first_of(line);
  if (Owed* const former = std::exchange(line.first, &first); former != nullptr && former != &first)
    set_ready(*former, std::nullopt);
  if (!first.not_before || !line.under_way.empty())
    set_ready(first, std::nullopt);
  else if (!first.ready)
    set_ready(first, std::max(*first.not_before, since));
}

void Deliveries::begun(Owed& one) {
  // A relay that has lost its lease, or the answer of the store, can't know that the event was recorded as delivered.
  const bool is_disturbed =
      world_.disturbed_until + 2 * world_.scenario.lease >= one.first_begun || are_clocks_too_far_apart(world_);
  demand(!one.is_delivered || is_disturbed, "repeated",
         [&] { return one.event_no + " is sent again after its delivery, though nothing has failed"; });
  demand(elapsed() >= one.due || world_.clock->disturbances() != 0, "early",
         [&] { return one.event_no + " is sent before it is due"; });
  demand(!one.is_taken_back || world_.clock->disturbances() != 0, "answer",
         [&] { return one.event_no + " is sent, though it was cancelled in time"; });
  // A clock that was set forward makes it due sooner.
  if (scheduled_.erase({one.due, one.destination, one.id}) != 0) join_line(one, elapsed());
  std::set<std::int64_t>& under_way = one.line->under_way;
  if (one.scheduled_for && one.requests == 0) {
    if (one.line->last_begun > one.id) world_.history.count("scheduled event passed");
    demand(under_way.upper_bound(one.id) == under_way.end() || world_.disturbed_until >= 0s, "delivery order",
           [&] { return one.event_no + " is sent beside an event that has passed it"; });
  }
  one.not_before.reset();
  set_ready(one, std::nullopt);
  if (one.requests++ == 0) one.first_begun = elapsed();
  one.line->last_begun = std::max(one.line->last_begun, one.id);
  under_way.insert(one.id);
  update_first(*one.line);
}

// The event has arrived right after earlier ones of its aggregate have failed, so those may die.
void Deliveries::pass_failed_events(Owed& one, const Event& event) {
  for (const auto& [id, earlier] : one.line->events) {
    if (id >= one.id) return;
    if (earlier->may_be_skipped || earlier->failed_in_claim != event.last_publish_time) continue;
    demand(elapsed() - *first_failure_at_ >= 8min || world_.clock->disturbances() != 0, "passed",
           [&, &head = *earlier] {
             return one.event_no + " has passed " + head.event_no + " within minutes of the first failure";
           });
    earlier->may_be_skipped = true;
    world_.history.count("failing event passed");
  }
}

void Deliveries::arrived(Owed& one, const Event& event) {
  one.has_arrived = true;
  pass_failed_events(one, event);
  const Scenario& scenario = world_.scenario;
  if (!scenario.destinations[one.destination].is_subscription || scenario.ordering == Ordering::none) return;
  for (const auto& [id, earlier] : one.line->events) {
    if (id >= one.id && (!one.scheduled_for || world_.clock->disturbances() != 0)) return;
    if (earlier->has_arrived || earlier->may_be_skipped) continue;
    if (id < one.id && earlier->scheduled_for &&
        (event.last_publish_time.value() < *earlier->scheduled_for || may_pass(one, *earlier)))
      continue;
    // A scheduled event waits for all that were there before its time.
    if (id > one.id && earlier->scheduled_for.value_or(earlier->appended) >= one.scheduled_for) continue;
    if (id > one.id && scenario.dead_head == DeadHead::skip && earlier->requests > 0 && elapsed() >= 10min) continue;
    const Stored state = stored_state(*earlier);
    earlier->may_be_skipped =
        state == Stored::given_up || (state == Stored::dead && scenario.dead_head == DeadHead::skip);
    demand(earlier->may_be_skipped, "delivery order", [&, &before = *earlier] {
      return one.event_no + " came to a subscriber before " + before.event_no + " of its aggregate";
    });
  }
}

void Deliveries::ended(Owed& one, const Event& event, const Outcome& outcome, Duration wait) {
  const Scenario& scenario = world_.scenario;
  const bool is_last = outcome.kind == Outcome::Kind::retry && event.retry_count + 1 >= event.max_retry_count;
  const bool is_fatal = outcome.kind == Outcome::Kind::rejected || is_last;
  one.is_delivered = one.is_delivered || outcome.kind == Outcome::Kind::delivered;
  one.failed_in_claim.reset();
  if (!is_fatal && lets_followers_be_tried(scenario, event, outcome)) {
    one.failed_in_claim = event.last_publish_time;
    first_failure_at_ = first_failure_at_.value_or(elapsed());
  }
  // The answer that kills an event lets its followers go, before it is recorded.
  one.may_be_skipped = one.may_be_skipped || (is_fatal && scenario.dead_head == DeadHead::skip);
  one.not_before = one.is_delivered || is_fatal ? std::nullopt : std::optional(elapsed() + wait);
  set_ready(one, std::nullopt);
  if (one.is_delivered || one.may_be_skipped || scenario.ordering == Ordering::none) {
    leave_line(one);
    return set_ready(one, one.not_before);
  }
  one.line->under_way.erase(one.id);
  update_first(*one.line);
}

Deliveries::Stored Deliveries::stored_state(const Owed& one) {
  const DestinationPlan& plan = world_.scenario.destinations[one.destination];
  if (!plan.is_subscription) {
    const Account* const account = world_.auditor.account(one.id);
    if (account == nullptr || account->status == Status::cancelled) return Stored::given_up;
    return account->settled() ? Stored::delivered : account->dead() ? Stored::dead : Stored::open;
  }
  const std::optional<Event> row = world_.rows->find(one.event_no);
  if (!row || row->id != one.id || row->archived) return Stored::given_up;
  for (const Delivery& delivery : Subscriptions(*world_.rows).deliveries_of(*row)) {
    if (delivery.subscription != plan.name) continue;
    if (delivery.state == Delivery::State::dead) return Stored::dead;
    if (delivery.state == Delivery::State::delivered) return Stored::delivered;
    const bool has_ended = delivery.state == Delivery::State::cancelled || delivery.state == Delivery::State::expired;
    return has_ended ? Stored::given_up : Stored::open;
  }
  return Stored::given_up;
}

bool Deliveries::confirm_owed(Owed& one) {
  const Stored state = stored_state(one);
  // An event that has arrived may have failed all the same, if its relay was killed before it could record that.
  const bool is_of_route = one.destination < world_.scenario.routes;
  const bool is_behind = state == Stored::open && is_of_route && world_.disturbed_until >= 0s &&
                         world_.auditor.is_behind(*world_.auditor.account(one.id), world_.clock->now());
  if (state == Stored::open && !is_behind) return true;
  one.not_before.reset();
  set_ready(one, std::nullopt);
  if (is_behind) return false;
  if (state != Stored::dead || world_.scenario.dead_head == DeadHead::skip) leave_line(one);
  return false;
}

bool Deliveries::is_dead(const Owed& one) { return !one.is_delivered && stored_state(one) == Stored::dead; }

void Deliveries::note_dead_ones() {
  if (world_.scenario.dead_head != DeadHead::skip) return;
  for (auto& [key, one] : all_) one.may_be_skipped = one.may_be_skipped || is_dead(one);
}

const Owed* Deliveries::owed_to_a_subscription() {
  const auto found = std::find_if(all_.lower_bound({world_.scenario.routes, 0}), all_.end(), [&](const auto& entry) {
    return !entry.second.has_arrived && stored_state(entry.second) <= Stored::dead;
  });
  return found == all_.end() ? nullptr : &found->second;
}

void Deliveries::check_nothing_lost() {
  for (auto& [key, one] : all_) {
    const DestinationPlan& plan = world_.scenario.destinations[one.destination];
    if (!plan.is_subscription || one.has_arrived) continue;
    const bool may_be_given_up = plan.max_age || one.is_cancelled_when_dead || world_.auditor.was_cancelled(one.id);
    demand(may_be_given_up && stored_state(one) == Stored::given_up, "lost",
           [&, &lost = one] { return lost.event_no + " has never reached " + plan.name; });
  }
}

}  // namespace waybill::simulation
