#include "relay/shared_runs.hpp"

#include <algorithm>

namespace waybill {
namespace {

/// The note stays small. Each relay finds out about further endpoints by itself.
constexpr std::size_t kMostSharedRuns = 20;

const FailureRun* run_of(const UnitRuns& runs, const FailureUnit& unit) {
  const auto found = std::find_if(runs.begin(), runs.end(), [&](const UnitRun& one) { return one.unit == unit; });
  return found == runs.end() ? nullptr : &found->run;
}

}  // namespace

UnitRuns lasting_runs(const Gate& gate) {
  UnitRuns runs;
  gate.for_each_run([&](const FailureUnit& unit, const Breaker& breaker) {
    if (const auto& run = breaker.run(); run && breaker.is_run_lasting() && runs.size() < kMostSharedRuns)
      runs.push_back({unit, *run});
  });
  return runs;
}

UnitRuns merge_runs(const UnitRuns& noted, const UnitRuns& own, const UnitRuns& known) {
  UnitRuns merged;
  const auto add = [&](const UnitRuns& runs, const UnitRuns& others) {
    for (UnitRun one : runs) {
      const FailureRun* old = run_of(known, one.unit);
      const FailureRun* other = run_of(others, one.unit);
      const auto is_old = [&](const FailureRun* run) {
        return old != nullptr && run != nullptr && run->since <= old->since;
      };
      if (run_of(merged, one.unit) != nullptr || (is_old(&one.run) && !is_old(other))) continue;
      if (other != nullptr && is_old(&one.run) == is_old(other)) one.run.merge(*other);
      merged.push_back(std::move(one));
    }
  };
  add(noted, own);
  add(own, noted);
  return merged;
}

bool follow_runs(Gate& gate, const UnitRuns& own, const UnitRuns& merged) {
  bool has_changed = false;
  for (const UnitRun& one : own)
    if (const FailureRun* run = run_of(merged, one.unit); run == nullptr || run->since > one.run.since) {
      gate.end_run(one.unit);
      has_changed = true;
    }
  for (const UnitRun& one : merged)
    if (const FailureRun* run = run_of(own, one.unit); run == nullptr || *run != one.run) {
      gate.adopt_run(one.unit, one.run);
      has_changed = true;
    }
  return has_changed;
}

bool has_failed_events(IEventQueries& store, const RoutePattern& route, const FailureUnit& unit, bool counts_dead) {
  constexpr std::size_t kSample = 200;
  const auto may_have = [&](const std::vector<Event>& events) {
    std::size_t failed = 0;
    for (const Event& event : events) {
      if (!event.fail_reason && event.publish_status == Status::pending) continue;
      if (++failed == kSample || (route.matches(event.publish_channel, event.topic.value_or("")) && unit.has(event)))
        return true;
    }
    return false;
  };
  if (may_have(store.sample_backlog(kSample))) return true;
  EventFilter dead;
  dead.statuses = {Status::failed};
  dead.dead = true;
  return counts_dead && may_have(store.query(dead, {kSample, true, std::nullopt, false}));
}

}  // namespace waybill
