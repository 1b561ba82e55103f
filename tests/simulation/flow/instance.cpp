#include "simulation/flow/instance.hpp"

#include <algorithm>

#include "simulation/flow/observed_store.hpp"
#include "simulation/flow/receiver.hpp"
#include "simulation/runner_rules.hpp"

namespace waybill::simulation::flow {

Instance::Instance(Stage& stage, int number, int life)
    : stage_(stage), number_(number), name_("relay-" + std::to_string(number) + '.' + std::to_string(life)) {
  const Setting& setting = stage.setting;
  RelayOptions relay = options();
  if (setting.writes_once())
    write_once_.emplace(WriteOnceOptions{
        .group = "all", .owner = name_, .lease = kLease, .gates = {gate_}, .stopwatch = relay.stopwatch});
  store_ = connect();
  keeper_ = connect();
  std::vector<Route> routes(1);
  Route& route = routes.front();
  route.name = "receiver";
  route.transport = std::make_unique<Receiver>(stage, number, [this](Duration wait) { deliver_in(wait); });
  route.retry = RetryPolicy::parse(setting.rule("retry"));
  route.gate = gate_;
  route.timeout = setting.receiver.timeout;
  relay_ = std::make_unique<Relay>(
      *store_, std::move(routes), std::move(relay), [this] { return stage_.chance.fraction(); }, telemetry_);
  stage.tell(name_, [] { return "starts"; });
  stage.referee.started(number);
  step_in(Duration{0});
  stage.timeline.after(kLease / 3, [this] { beat(); });
}

std::unique_ptr<IEventRepository> Instance::connect() {
  auto store = std::make_unique<ObservedStore>(stage_, number_, name_);
  if (write_once_) return write_once_->wrap(std::move(store));
  return store;
}

RelayOptions Instance::options() {
  RelayOptions options = stage_.setting.relay_options(name_, stage_.timeline);
  options.on_work = [this] {
    is_delivering_ = true;
    deliver_in(Duration{0});
  };
  options.on_outcomes = [this] { stage_.timeline.after(Duration{0}, [this] { heed_window(); }); };
  return options;
}

void Instance::step_in(Duration wait) {
  next_step_.ring_within(std::max(wait, Duration{0}) + stage_.setting.store_takes);
}

void Instance::step() {
  if (!relay_) return;
  stage_.referee.stepped(number_);
  is_stepping_ = true;
  const StepResult result = relay_->step();
  is_stepping_ = false;
  hears_commits_ = result.looked;
  stage_.referee.holds_retries(number_, gate_->next_probe(stage_.timeline.now()));
  stage_.tell(name_, [&] {
    return "steps: takes " + std::to_string(result.claimed) + ", records " + std::to_string(result.settled) +
           ", gives back " + std::to_string(result.released) + ", has " + std::to_string(result.under_way) +
           (result.looked ? "" : ", has not looked");
  });
  if (result.released > 0) stage_.history.count("events given back");
  if (wants_step_at_once(*relay_, result)) return step_in(Duration{0});
  Duration wait = std::min(kPollAndRecovery, result.rescan_in.value_or(kPollAndRecovery));
  if (result.next_due) wait = std::min(wait, *result.next_due - store_->now());
  step_in(wait);
  step_in(relay_->step_due_in().value_or(wait));
  hear_commit();
}

void Instance::heed_window() {
  if (!relay_ || is_stepping_) return;
  step_in(wait_after_outcomes(*relay_, stage_.setting.record_within()));
}

void Instance::hear_commit() {
  if (!relay_ || is_stepping_ || !hears_commits_ || !store_->wait_for_work(Duration{0})) return;
  hears_commits_ = false;
  step_in(Duration{0});
}

void Instance::deliver_in(Duration wait) {
  stage_.timeline.after(wait, [this] {
    if (relay_ && is_delivering_) is_delivering_ = relay_->deliver(Duration{0});
  });
}

void Instance::beat() {
  if (!relay_) return;
  stage_.timeline.after(kLease / 3, [this] { beat(); });
  extend_leases(*relay_, *keeper_, kLease);
}

void Instance::kill() {
  stage_.history.count("kill");
  stage_.tell(name_, [] { return "is killed"; });
  stage_.referee.killed(number_);
  relay_.reset();
}

}  // namespace waybill::simulation::flow
