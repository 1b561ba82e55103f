// The part of Gate through which an OutageWatch exchanges runs of failures with the store. A "run" is the series of
// failures since the last delivery to a destination or to one of its endpoints. The flow control's time is ahead of the
// store's by `clock_offset_`, so a run is shifted by that whenever it passes between the two.

#include <algorithm>

#include "engine/flow/gate_state.hpp"
#include "engine/flow/outage_note.hpp"
#include "core/internal/wait.hpp"

namespace waybill {
namespace {

EndpointFailureRuns lasting_runs_of(const DestinationFlow& flows, bool are_stored, Duration clock_offset) {
  EndpointFailureRuns runs;
  flows.for_each_flow_control([&](const FailureUnit& unit, const FlowControl& flow) {
    if (flow.is_failure_run_lasting() && flow.is_failure_run_stored() == are_stored &&
        runs.size() < kMaxStoredFailureRuns)
      runs.push_back({unit, shifted_in_time(*flow.failure_run(), -clock_offset)});
  });
  return runs;
}

bool has_run_of(const EndpointFailureRuns& runs, const FailureUnit& unit) {
  return std::any_of(runs.begin(), runs.end(), [&](const EndpointFailureRun& one) { return one.unit == unit; });
}

}  // namespace

void Gate::Shared::end_failure_run(const FailureUnit& unit, std::optional<Timestamp> emptied_at) {
  FlowControl* const own = flow.find_or_add(unit);
  if (own == nullptr) return;
  if (own->is_failing()) reported_state.has_ceased_failing = true;
  own->end_failure_run(emptied_at);
  is_reported_failing = is_reported_failing && whole().is_failing();
}

Gate::Runs Gate::lasting_runs(bool are_stored) const {
  const std::lock_guard lock(shared_->mutex);
  return lasting_runs_of(shared_->flow, are_stored, clock_offset_);
}

std::optional<Duration> Gate::shortest_pause_of_runs(Timestamp now) const {
  const std::lock_guard lock(shared_->mutex);
  std::optional<Duration> shortest;
  shared_->flow.for_each_flow_control([&](const FailureUnit&, const FlowControl& flow) {
    if (!flow.failure_run()) return;
    const Duration pause = flow.next_pause_length(now + clock_offset_, shared_->settings(clock_offset_));
    shortest = std::min(shortest.value_or(pause), pause);
  });
  return shortest;
}

// A stored run is over once any relay has delivered since it began. A relay adds its own run only once, so another
// relay can end the run by removing it.
Gate::Runs Gate::runs_to_store(Runs stored, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  std::erase_if(stored, [&](EndpointFailureRun& one) {
    // A run that lies in the future was recorded before the clock was set back.
    if (is_ahead(one.run.joined, now)) one.run = shifted_in_time(one.run, now - one.run.joined);
    const FlowControl* const own = shared_->flow.find_or_add(one.unit);
    if (own == nullptr || own->is_failure_run_over(shifted_in_time(one.run, clock_offset_))) return true;
    if (own->failure_run()) one.run.merge(shifted_in_time(*own->failure_run(), -clock_offset_));
    return false;
  });
  for (EndpointFailureRun& one : lasting_runs_of(shared_->flow, false, clock_offset_))
    if (stored.size() < kMaxStoredFailureRuns && !has_run_of(stored, one.unit)) stored.push_back(std::move(one));
  return stored;
}

bool Gate::adopt_runs(const Runs& stored) {
  const std::lock_guard lock(shared_->mutex);
  bool has_changed = false;
  for (const EndpointFailureRun& own : lasting_runs_of(shared_->flow, true, clock_offset_)) {
    if (has_run_of(stored, own.unit)) continue;
    shared_->end_failure_run(own.unit, std::nullopt);
    has_changed = true;
  }
  for (const EndpointFailureRun& one : stored) {
    const FailureRun run = shifted_in_time(one.run, clock_offset_);
    FlowControl* const own = shared_->flow.find_or_add(one.unit);
    if (own == nullptr || own->is_failure_run_over(run)) continue;
    has_changed = has_changed || own->failure_run() != run;
    own->merge_stored_failure_run(run);
  }
  return has_changed;
}

bool Gate::end_idle_runs(Timestamp now, const std::function<bool(const FailureUnit&, bool)>& has_failed_events) {
  constexpr std::size_t kMostAsked = 20;
  std::vector<std::pair<FailureUnit, bool>> idle;
  std::unique_lock lock(shared_->mutex);
  const Timestamp asked_at = to_flow_time(now);
  shared_->flow.for_each_flow_control([&](const FailureUnit& unit, const FlowControl& flow) {
    if (flow.is_probe_overdue(asked_at) && idle.size() < kMostAsked) idle.emplace_back(unit, flow.is_failing());
  });
  lock.unlock();  // The function asks the store.
  bool has_ended = false;
  for (const auto& [unit, is_failing] : idle) {
    if (has_failed_events(unit, is_failing)) continue;
    const std::lock_guard again(shared_->mutex);
    shared_->end_failure_run(unit, asked_at);
    has_ended = true;
  }
  return has_ended;
}

}  // namespace waybill
