#include "simulation/world.hpp"

#include <algorithm>
#include <thread>

#include "simulation/demand.hpp"
#include "simulation/destination.hpp"

namespace waybill::simulation {

World::World(const Scenario& given, const StoreKind& kind, History::Reader reader)
    : scenario(given),
      faults(given.faults),
      exchanges_at_once(kind.exchanges_at_once),
      chance(~given.seed),
      clock(std::make_shared<StoreClock>()),
      history(std::move(reader)),
      auditor(scenario, *clock),
      open_store(kind.make(clock, scenario)),
      rows(open_store()),
      deliveries(*this) {
  for (std::size_t at = 0; at < scenario.destinations.size(); ++at)
    destinations.push_back(std::make_unique<Destination>(*this, at));
}

World::~World() = default;

bool World::has_found(std::string_view check, std::size_t destination) const {
  return std::any_of(findings.begin(), findings.end(),
                     [&](const Finding& one) { return one.check == check && one.destination == destination; });
}

Process& World::new_process(std::string name, int relay) {
  Process& process = processes.emplace_back();
  process.caller = {std::move(name), static_cast<int>(processes.size())};
  process.relay = relay;
  return process;
}

// A lost lease has to run out and be found. An event that a crash has hit after a failure is then delivered alone,
// which holds up the others for a minute.
void World::disturb(Process* victim, Duration length) {
  const Duration end = elapsed() + length;
  if (victim != nullptr) victim->hindered_until = std::max(victim->hindered_until, end);
  disturbed_until = std::max(disturbed_until, end);
  excuse(length + scenario.lease + scenario.recovery_interval + scenario.poll + 65s);
}

void World::excuse(Duration length) {
  for (const auto& destination : destinations) judge([&] { destination->check_times(); });
  calm_from = std::max(calm_from, elapsed() + length);
}

void World::freeze(Process& process, Duration length) {
  if (is_over_) return;
  disturb(&process, length);
  process.frozen_until = std::max<std::chrono::nanoseconds>(process.frozen_until, elapsed() + length);
  if (Process::current() == &process) std::this_thread::yield();
}

void World::kill(Process& process) {
  if (is_over_) return;
  history.tell(process.caller.name, [] { return "is killed"; });
  disturb(&process);
  process.is_killed = true;
  process.frozen_until = std::chrono::nanoseconds::max();
  auditor.gone(process.caller);
  for (const auto& destination : destinations) destination->forget(process);
  notify();
  if (Process::current() == &process) std::this_thread::yield();
}

bool World::has_requests_under_way(const Process& process) const {
  return std::any_of(destinations.begin(), destinations.end(), [&](const auto& one) { return one->is_busy(process); });
}

// The shortest poll is 50 ms. Each commit of another process wakes all runners too, so only quiet seconds count.
void World::stepped(Process& process) {
  // Without order, a window may take a step for each follower with which it fills up; see known_failures.cpp.
  const std::size_t for_each_runner = 50 + (scenario.ordering == Ordering::none ? 2 * scenario.batch : 0);
  const auto most = static_cast<int>(for_each_runner * (scenario.workers * scenario.routes + 1));
  if (elapsed() - process.counts_steps_since > 1s || moved_at_ >= process.counts_steps_since) {
    process.counts_steps_since = elapsed();
    process.steps = 0;
  }
  judge([&] {
    demand(++process.steps <= most, "busy loop",
           [&] { return process.caller.name + " steps on and on, and no delivery begins or ends"; });
  });
}

bool World::wait(Duration length, const std::function<bool()>& is_done) {
  // A frozen thread keeps no lock here, since it is frozen only while it waits.
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, length, [&] { return is_over_ || (is_done && is_done()); });
  return !is_over_;
}

void World::end() {
  is_over_ = true;
  history.stop_telling();
  faults = {};
  store_away_until = 0s;
  for (Process& process : processes) process.frozen_until = 0s;
  for (const auto& destination : destinations) destination->mend();
  notify();
}

}  // namespace waybill::simulation
