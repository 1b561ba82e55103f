#include "simulation/window_judge.hpp"

#include <algorithm>

namespace waybill::simulation {
namespace {

constexpr int kFailuresThatMayPause = 2;

/// Outcomes wait for others to share their commit, four times as long in a device's file. Then come a few steps.
Duration bound_to_record(const World& world) {
  const bool spares_flash = world.scenario.setup == Setup::device && !world.rows->store_traits().file.empty();
  return (spares_flash ? 1000ms : 250ms) + 8 * world.scenario.store_takes;
}

Duration bound_to_begin(const World& world) {
  const Scenario& scenario = world.scenario;
  constexpr Duration kFollowersGoBack = 250ms;
  constexpr Duration kLongestWait = 2s;
  constexpr Duration kLeaseLook = 250ms;
  const bool has_partitions = scenario.write_once || scenario.partitions;
  // Each other worker may take the event, and then hang.
  const int others = scenario.relays * static_cast<int>(scenario.workers) - 1;
  return kFollowersGoBack + bound_to_record(world) + others * (kLongestWait + (has_partitions ? 2 * kLeaseLook : 0s));
}

std::size_t bound_to_take_ahead(const Scenario& scenario, const DestinationPlan& plan) {
  const auto in_a_second = static_cast<std::size_t>(1s / (plan.receiver.usual / 2));
  const auto with_followers = static_cast<std::size_t>(scenario.traffic.aggregates_with_followers());
  return plan.slots * (2 + in_a_second + std::min(with_followers, plan.slots));
}

}  // namespace

WindowJudge::WindowJudge(World& world, std::size_t destination, const std::list<Link>& links)
    : world_(world),
      destination_(destination),
      plan_(world.scenario.destinations[destination]),
      links_(links),
      record_bound_(bound_to_record(world)),
      begin_bound_(bound_to_begin(world)),
      ahead_bound_(bound_to_take_ahead(world.scenario, plan_)),
      is_judging_(!plan_.is_subscription && plan_.slots != 0 && world.scenario.batch >= plan_.slots &&
                  !world.scenario.every),
      // A receiver with a capacity is right to see free slots. The FlowJudge checks how much of it is used.
      may_hold_back_(plan_.receiver.capacity.kind != Capacity::Kind::unlimited) {}

void WindowJudge::ready(Owed& one) {
  if (one.requests == 0 && one.ready) ready_.emplace(*one.ready, one.id);
}

void WindowJudge::no_longer_ready(Owed& one) {
  if (one.ready) ready_.erase({*one.ready, one.id});
}

// Partitions tie an event to one relay, whose slots may be the only full ones.
Duration WindowJudge::free_since() const {
  const bool needs_all = world_.scenario.write_once || world_.scenario.partitions;
  std::optional<Duration> since;
  for (const Link& link : links_)
    if (link.is_open && (!since || (link.free_since > *since) == needs_all)) since = link.free_since;
  return since.value_or(kNever);
}

void WindowJudge::check_waits() {
  while (has_seen_no_trouble() && !ready_.empty()) {
    const auto [ready, id] = *ready_.begin();
    if (elapsed() - ready <= begin_bound_) return;
    const Duration wait = elapsed() - std::max({ready, world_.calm_from, free_since()});
    if (wait <= begin_bound_) return;
    Owed& one = *world_.deliveries.find(destination_, id);
    if (!world_.deliveries.confirm_owed(one)) continue;
    may_hold_back_ = true;
    world_.expect(false, "begin", destination_, [&] {
      return one.event_no + " has waited for " + in_seconds(wait) + " beside a free slot; the bound is " +
             in_seconds(begin_bound_);
    });
  }
}

void WindowJudge::begun(const Event& event) {
  under_way_.insert(event.id);
  claimed_ahead_[event.locked_by.value_or("")].erase(event.id);
}

void WindowJudge::ended(const Event& event, const Outcome& outcome) {
  failures_in_a_row_ = outcome.kind == Outcome::Kind::delivered ? 0 : failures_in_a_row_ + 1;
  has_had_failures_ = has_had_failures_ || failures_in_a_row_ > 0;
  may_hold_back_ =
      may_hold_back_ || outcome.kind == Outcome::Kind::unavailable || failures_in_a_row_ >= kFailuresThatMayPause;
  unrecorded_[event.id] = elapsed();
  // The failures that this event was sent to explain have waited for its outcome.
  if (const Owed* one = world_.deliveries.find(destination_, event.id); one != nullptr && event.last_publish_time)
    for (const auto& [id, earlier] : one->line->events) {
      if (id >= event.id) break;
      if (earlier->failed_in_claim != event.last_publish_time) continue;
      if (const auto waiting = unrecorded_.find(id); waiting != unrecorded_.end()) waiting->second = elapsed();
    }
}

// A kill would charge an attempt to every row that the relay has claimed.
void WindowJudge::claimed(const Event& event) {
  if (under_way_.contains(event.id)) return;
  std::set<std::int64_t>& ahead = claimed_ahead_[event.locked_by.value_or("")];
  ahead.insert(event.id);
  // Refusals may come quicker than answers, and the relay then rightly takes more ahead.
  if (!is_judging_ || has_had_failures_ || world_.disturbed_until >= 0s) return;
  world_.expect(ahead.size() <= ahead_bound_, "charge", destination_, [&] {
    return "a kill would now charge " + std::to_string(ahead.size()) + " events that have not begun; the bound is " +
           std::to_string(ahead_bound_);
  });
}

void WindowJudge::recorded(const Settlement& settlement) {
  const std::int64_t id = settlement.token.id;
  claimed_ahead_[settlement.token.owner].erase(id);
  under_way_.erase(id);
  const auto ended = unrecorded_.extract(id);
  if (!ended || !is_judging_ || ended.mapped() < world_.calm_from) return;
  const Duration wait = elapsed() - ended.mapped();
  world_.expect(wait <= record_bound_, "record", destination_, [&] {
    return "the outcome of " + world_.auditor.name_of(id) + " was recorded after " + in_seconds(wait) +
           "; the bound is " + in_seconds(record_bound_);
  });
}

}  // namespace waybill::simulation
