#include "simulation/relay_process.hpp"

#include <algorithm>

#include "simulation/demand.hpp"
#include "simulation/destination.hpp"
#include "simulation/runner_rules.hpp"
#include "simulation/watched_connection.hpp"

namespace waybill::simulation {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kFirstBackoff = milliseconds{100};
constexpr Duration kLongestBackoff = seconds{5};
constexpr int kMostEmptyTurns = 100;

}  // namespace

std::vector<Route> RelayProcess::make_routes() {
  std::vector<Route> routes;
  for (const std::size_t destination : {std::size_t{0}, std::size_t{1}}) {
    Route route;
    route.pattern = RoutePattern::parse(destination == 0 ? "alpha" : "*");
    route.name = route.pattern.to_string();
    const bool ours = !world_.scenario.one_route_each || static_cast<std::size_t>(number_ % 2) == destination;
    const auto call_in = [this](Duration wait) { deliver_in(wait); };
    if (ours) route.transport = std::make_unique<SimulatedTransport>(world_, destination, process_, call_in);
    route.retry = RetryPolicy::fixed({std::begin(kRetryDelays), std::end(kRetryDelays)}, kRetryJitter);
    std::shared_ptr<Gate>& gate = world_.gates[destination];
    if (gate == nullptr || !world_.scenario.gates_shared)
      gate = std::make_shared<Gate>(BreakerOptions{seconds{1}, kLongestBreakerPause});
    route.gate = gate;
    routes.push_back(std::move(route));
  }
  return routes;
}

void RelayProcess::join_program() {
  const Scenario& scenario = world_.scenario;
  if (!scenario.gates_shared || !world_.program || world_.program->workers.empty()) {
    const std::string name = "program-" + std::to_string(process_.caller.life);
    const bool has_own_route = scenario.one_route_each && !scenario.gates_shared;
    WriteOnce write_once({.group = has_own_route ? std::to_string(number_ % 2) : "all",
                          .owner = name,
                          .lease = scenario.lease,
                          .most_unwritten = scenario.most_unwritten,
                          .purge = scenario.purge_at_once,
                          .stopwatch = [&world = world_] { return world.timeline.now().time_since_epoch(); }});
    world_.program = std::make_shared<Program>(Program{name, std::move(write_once)});
  }
  process_.program = world_.program;
  process_.program->workers.push_back(this);
  process_.caller.program = process_.program->name;
}

std::unique_ptr<IEventRepository> RelayProcess::connect(bool can_wait) {
  auto store = std::make_unique<FaultyStore>(world_, process_, can_wait);
  if (!process_.program) return store;
  return std::make_unique<WatchedConnection>(world_, process_, process_.program->write_once.wrap(std::move(store)));
}

void RelayProcess::start() {
  const Scenario& scenario = world_.scenario;
  process_.caller.life = ++world_.lives;
  process_.caller.name = "relay-" + std::to_string(number_);
  if (!scenario.names_repeat) process_.caller.name += '.' + std::to_string(process_.caller.life);
  process_.killed = stopping_ = has_work_ = false;
  if (scenario.write_once) join_program();
  store_ = connect(true);
  keeper_ = connect(false);
  RelayOptions options;
  options.claim.owner = process_.caller.name;
  options.claim.limit = scenario.batch;
  options.claim.lease = scenario.lease;
  options.claim.ordering = scenario.ordering;
  options.claim.dead_head = scenario.dead_head;
  options.recovery_interval = scenario.recovery_interval;
  options.recovery_limit = scenario.recovery_limit;
  options.delivery_budget = scenario.lease * 2 / 3;
  options.cancel_dead = {std::string(kCancelledType) + "*"};
  options.critical = {"*_VITAL"};
  if (scenario.delivers_beside_steps()) {
    options.overlap = scenario.overlap;
    options.stopwatch = [this] { return world_.timeline.now().time_since_epoch(); };
    options.on_work = [this] {
      has_work_ = true;
      deliver_in(world_.chance.between(Duration{0}, milliseconds{2}));
    };
    options.on_outcomes = [this] { world_.timeline.after(Duration{0}, [this] { heed_window(); }); };
  }
  relay_ = std::make_unique<Relay>(
      *store_, make_routes(), options, [this] { return world_.chance.fraction(); }, telemetry_);
  backoff_ = kFirstBackoff;
  world_.tell(process_.caller.name, [] { return "starts"; });
  plan_turn(Duration{0});
  world_.timeline.after(scenario.lease / 3, [this, life = process_.caller.life] { beat(life); });
}

void RelayProcess::deliver_in(Duration wait) {
  world_.timeline.after(wait, [this, life = process_.caller.life] {
    if (relay_ != nullptr && process_.caller.life == life) deliver();
  });
}

// This is the second thread. It goes on while a step waits for the store, and steps go on while a batch is delivered.
void RelayProcess::deliver() {
  if (!has_work_ || delivering_ || process_.killed) return;
  if (world_.timeline.now() < process_.asleep_until) return deliver_in(kFirstBackoff);
  if (stepping_) world_.history.count("delivery beside a step");
  delivering_ = true;
  try {
    has_work_ = false;
    if (relay_->deliver(Duration{0})) has_work_ = true;
  } catch (const Crash&) {
    kill();
  }
  delivering_ = false;
  if (process_.killed) return die();
  if (has_work_ && world_.scenario.slots == 0) deliver_in(milliseconds{1});
}

void RelayProcess::heed_window() {
  if (relay_ == nullptr || stepping_ || has_ended_ || process_.killed || backoff_ > kFirstBackoff) return;
  const std::optional<Duration> due = relay_->step_due_in();
  if (due && world_.timeline.now() + *due < next_turn_) plan_turn(*due);
}

void RelayProcess::plan_turn(Duration wait) {
  next_turn_ = world_.timeline.now() + wait;
  world_.timeline.after(wait, [this, number = ++turn_] {
    if (number == turn_) turn();
  });
}

void RelayProcess::turn() {
  if (relay_ == nullptr) return start();
  if (process_.killed) return;
  if (world_.timeline.now() < process_.asleep_until) return plan_turn(process_.asleep_until - world_.timeline.now());
  if (process_.is_stalled()) return plan_turn(kPoll);
  Duration wait = backoff_;
  stepping_ = true;
  try {
    wait = step();
    backoff_ = kFirstBackoff;
  } catch (const StorageError&) {
    backoff_ = std::min(backoff_ * 2, kLongestBackoff);
  } catch (const Crash&) {
    kill();
  }
  stepping_ = false;
  if (process_.killed) return die();
  if (stopping_ && try_to_end()) return;
  plan_turn(stopping_ ? kFirstBackoff : wait);
  heed_window();
  misbehave();
}

// What RelayRunner waits after a step. Nobody is woken up: the hint may always be lost.
Duration RelayProcess::step() {
  const StepResult result = relay_->step();
  if (result.fenced > 0) world_.history.count("stale owner fenced");
  const bool goes_on = wants_step_at_once(*relay_, result);
  empty_turns_ = goes_on && result.claimed + result.settled == 0 ? empty_turns_ + 1 : 0;
  demand(empty_turns_ < kMostEmptyTurns, "busy loop", [] { return "a relay steps on and on, and does nothing"; });
  // Stores differ in whether a full claim says `more`, and must have the same history.
  if (result.claimed > 0 || goes_on) return Duration{0};
  Duration wait = process_.program ? std::min(kPoll, result.rescan_in.value_or(kPoll)) : kPoll;
  if (world_.scenario.recovery_interval > Duration{0}) wait = std::min(wait, world_.scenario.recovery_interval);
  if (result.next_due) wait = std::clamp(*result.next_due - store_->now(), Duration{0}, wait);
  return wait;
}

void RelayProcess::misbehave() {
  Chance& chance = world_.chance;
  const bool pauses = chance.permille(world_.faults.pause);
  const bool stops = chance.permille(world_.faults.stop);
  if (pauses) {
    world_.history.count("relay stopped and woken");
    world_.tell(process_.caller.name, [] { return "is stopped for a while"; });
    process_.asleep_until = world_.timeline.now() + chance.between(seconds{1}, world_.scenario.lease * 3);
  }
  if (!stops) return;
  world_.timeline.after(chance.between(Duration{0}, seconds{5}), [this, life = process_.caller.life] {
    if (relay_ == nullptr || process_.caller.life != life) return;
    world_.tell(process_.caller.name, [] { return "is asked to stop"; });
    stopping_ = true;
    relay_->request_stop();
  });
}

void RelayProcess::beat(int life) {
  if (relay_ == nullptr || process_.caller.life != life) return;
  // On waking up it beats at once.
  const Duration asleep = process_.is_stalled() ? kFirstBackoff : process_.asleep_until - world_.timeline.now();
  world_.timeline.after(asleep > Duration{0} ? asleep : world_.scenario.lease / 3, [this, life] { beat(life); });
  if (asleep > Duration{0} || process_.killed) return;
  std::vector<Token> tokens = relay_->in_flight().tokens();
  std::sort(tokens.begin(), tokens.end(), [](const Token& a, const Token& b) { return a.id < b.id; });
  world_.auditor.heartbeat(process_.caller, tokens);
  if (tokens.empty()) return;
  try {
    (void)keeper_->extend(tokens, world_.scenario.lease);
  } catch (const StorageError&) {
    // The next beat, or the lease is lost.
  } catch (const Crash&) {
    kill();
    die();
  }
}

void RelayProcess::shut_down() {
  has_ended_ = true;
  ++turn_;
  if (relay_ != nullptr) relay_->request_stop();
  while (relay_ != nullptr && !try_to_end()) world_.timeline.run_for(kFirstBackoff);
}

bool RelayProcess::try_to_end() {
  constexpr int kTries = 100;
  stepping_ = true;
  for (int tries = 0; tries < kTries && !process_.killed; ++tries) {
    try {
      if (relay_->finish().under_way > 0) return stepping_ = false;
      world_.auditor.shut_down(process_.caller);
      if (process_.program && process_.program->workers.size() == 1) leave_program();
      world_.history.count("shutdown");
      break;
    } catch (const StorageError&) {
      world_.timeline.run_for(kFirstBackoff);
    } catch (const Crash&) {
      kill();
    }
  }
  if (!relay_->settled()) kill();
  stepping_ = false;
  die();
  return true;
}

// The service does the same when it stops. It has little time, so records may be left.
void RelayProcess::leave_program() {
  process_.program->workers.clear();
  FaultyStore store(world_, process_);
  process_.program->write_once.resign(store);
  write_recorded(store, [this] { return world_.chance.permille(500); });
}

void RelayProcess::kill() {
  process_.killed = true;
  if (!process_.program) return;
  for (RelayProcess* worker : std::exchange(process_.program->workers, {})) {
    worker->process_.killed = true;
    world_.auditor.gone(worker->process_.caller);
    if (worker != this) worker->die();
  }
}

// A half that is in a call notices the kill when it goes on, and comes here again.
void RelayProcess::die() {
  if (stepping_ || delivering_) return;
  if (process_.program) std::erase(process_.program->workers, this);
  world_.tell(process_.caller.name, [] { return "is gone"; });
  relay_.reset();
  store_.reset();
  keeper_.reset();
  if (!has_ended_)
    plan_turn(world_.chance.between(kFirstBackoff, world_.has_faults ? world_.scenario.lease * 2 : kFirstBackoff));
}

void RelayProcess::skew(Duration by) {
  process_.skew = by;
  world_.clock->disturb();
}

void RelayProcess::recover() {
  process_.asleep_until = Timestamp{};
  skew(Duration{0});
  deliver_in(Duration{0});
  plan_turn(Duration{0});
}

}  // namespace waybill::simulation
