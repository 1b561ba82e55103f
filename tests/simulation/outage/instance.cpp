#include "simulation/outage/instance.hpp"

#include <algorithm>

#include "simulation/outage/receiver.hpp"
#include "simulation/runner_rules.hpp"
#include "waybill/outage.hpp"
#include "waybill/subscription_relay.hpp"
#include "waybill/write_once.hpp"

namespace waybill::simulation::outage {
namespace {

using namespace std::chrono_literals;

class RouteInstance final : public Instance {
 public:
  RouteInstance(Stage& stage, const std::string& name) : Instance(stage, name), store_(stage.open_store()) {
    RelayOptions options = stage.setting.relay_options(name, stage.timeline);
    options.on_claim = [this] {
      watch_.expect_news();
      (void)watch_.look(*store_, stage_.timeline.now().time_since_epoch());
    };
    options.on_work = [this] {
      is_delivering_ = true;
      deliver_in(0s);
    };
    options.on_outcomes = [this, within = options.record_within] {
      stage_.timeline.after(0s, [this, within] { step_in(wait_after_outcomes(*relay_, within)); });
    };
    if (stage.setting.writes_once()) {
      write_once_.emplace(WriteOnceOptions{
          .group = "all", .owner = name, .lease = kLease, .gates = {gate_}, .stopwatch = options.stopwatch});
      store_ = write_once_->wrap(std::move(store_));
    }
    std::vector<Route> routes(1);
    Route& route = routes.front();
    route.name = "receiver";
    route.transport = std::make_unique<Receiver>(stage, name, [this](Duration wait) { deliver_in(wait); });
    route.retry = RetryPolicy::parse(stage.setting.rule("retry"));
    route.gate = gate_;
    route.timeout = 10s;
    watch_.follow({{Outage::key_of_route(route.pattern), route.name, gate_}});
    relay_.emplace(*store_, std::move(routes), std::move(options), jitter(), telemetry_, log());
  }

 private:
  StepResult step() override {
    (void)watch_.look(*store_, stage_.timeline.now().time_since_epoch());
    StepResult result = relay_->step();
    result.more = wants_step_at_once(*relay_, result);
    if (const auto due = relay_->step_due_in()) step_in(*due);
    if (relay_->in_flight().size() > 0) heartbeat_.ring_within(kLease / 3);
    return result;
  }

  bool finish() override {
    relay_->request_stop();
    if (relay_->finish().under_way > 0) return false;
    const std::unique_ptr<IEventRepository> plain = stage_.open_store();
    if (write_once_) {
      write_once_->resign(*plain);
      (void)write_recorded(*plain);
    }
    watch_.last_look(*plain);
    return true;
  }

  [[nodiscard]] std::string gate_text() const override {
    const DestinationState state = gate_->state();
    return std::string(gate_->is_down() ? ", down" : "") + (state.failing_since ? ", failing" : "") +
           (state.endpoints_paused > 0 ? ", an endpoint is paused" : "");
  }

  void deliver_in(Duration wait) {
    stage_.timeline.after(wait, [this] { is_delivering_ = is_delivering_ && relay_->deliver(0s); });
  }

  std::shared_ptr<Gate> gate_{std::make_shared<Gate>()};
  OutageWatch watch_{{}, log()};
  std::optional<WriteOnce> write_once_;
  std::unique_ptr<IEventRepository> store_;
  std::optional<Relay> relay_;
  Alarm heartbeat_{stage_.timeline, [this] { extend_leases(*relay_, *store_, kLease); }};
  bool is_delivering_{false};
};

/// A SubscriptionRelay has its own gate, OutageWatch and heartbeat.
class SubscriptionInstance final : public Instance {
 public:
  SubscriptionInstance(Stage& stage, const std::string& name)
      : Instance(stage, name), store_(stage.open_store()), relay_(*store_, options(), jitter(), telemetry_, log()) {
    relay_.open();
  }

 private:
  [[nodiscard]] SubscriptionOptions options() {
    SubscriptionOptions options;
    options.relay = stage_.setting.relay_options(name_, stage_.timeline);
    options.relay.on_outcomes = [this] { step_in(0s); };
    options.retry = RetryPolicy::parse(stage_.setting.rule("retry"));
    options.open = [this](const Subscription&, Timestamp) { return std::make_unique<Receiver>(stage_, name_); };
    // A configured subscription keeps its transport, which remembers each Retry-After.
    Subscription& subscription = options.configured.emplace_back().first;
    subscription.name = kSubscription;
    subscription.to = "test:";
    return options;
  }

  StepResult step() override {
    constexpr std::size_t kThreads = 4;
    SubscriptionRelay::Step step = relay_.step(kThreads);
    for (std::function<void()>& delivery : step.deliveries)
      stage_.timeline.after(0s, [this, deliver = std::move(delivery)] {
        deliver();
        step_in(0s);
      });
    if (step.result.next_due) step.result.rescan_in = *step.result.next_due - stage_.timeline.now();
    step.result.next_due = step.work_due;
    return step.result;
  }

  bool finish() override {
    relay_.request_stop();
    (void)relay_.finish();
    return relay_.under_way() == 0;
  }

  [[nodiscard]] std::string gate_text() const override { return relay_.is_any_down() ? ", down" : ""; }

  std::unique_ptr<IEventRepository> store_;
  SubscriptionRelay relay_;
};

}  // namespace

std::unique_ptr<Instance> Instance::start(Stage& stage, const std::string& name) {
  stage.history.count(stage.setting.subscribes ? "relay of a subscription" : "relay of a route");
  if (stage.setting.subscribes) return std::make_unique<SubscriptionInstance>(stage, name);
  return std::make_unique<RouteInstance>(stage, name);
}

Instance::Instance(Stage& stage, std::string name) : stage_(stage), name_(std::move(name)) {
  stage.tell(name_, [] { return "starts"; });
  step_in(0s);
}

void Instance::stop(std::function<void()> then) {
  stage_.tell(name_, [] { return "stops"; });
  after_stop_ = std::move(then);
  step_in(0s);
}

void Instance::step_in(Duration wait) { next_step_.ring_within(std::max<Duration>(wait, 0s) + kStepTakes); }

LogSink Instance::log() {
  return [this](LogLevel, std::string_view line) { stage_.tell(name_, [&] { return "logs: " + std::string(line); }); };
}

std::function<double()> Instance::jitter() {
  return [this] { return stage_.chance.fraction(); };
}

void Instance::turn() {
  if (has_stopped_) return;
  stage_.referee.stepped();
  if (after_stop_) {
    has_stopped_ = finish();
    stage_.referee.check_deaths();
    stage_.announce_commits();
    return has_stopped_ ? after_stop_() : step_in(0s);
  }
  const StepResult result = step();
  stage_.history.count("step");
  stage_.tell(name_, [&] { return step_text(result); });
  if (result.dead > 0) stage_.referee.check_deaths();
  hears_commits_ = result.looked;
  stage_.announce_commits();
  Duration wait = std::max(shortest_poll(), std::min(kPollAndRecovery, result.rescan_in.value_or(kPollAndRecovery)));
  if (result.next_due) wait = std::min(wait, *result.next_due - stage_.timeline.now());
  step_in(result.more ? 0s : wait);
}

// Days of polls would cost too much. They have their real pace wherever a bound of seconds is running, and for more
// than a lease before the trouble ends, so that the partitions are then shared as they would be.
Duration Instance::shortest_poll() const {
  const Duration quiet = stage_.referee.quiet_for();
  if (quiet < 3s) return 0s;
  const Duration doze = std::min<Duration>(quiet, 10min);
  if (!stage_.referee.awaits_delivery()) return doze;
  return std::clamp<Duration>(stage_.setting.trouble_ends() - kLease * 3 / 2 - stage_.timeline.now(), 0s, doze);
}

std::string Instance::step_text(const StepResult& result) const {
  std::string text = result.looked ? "steps" : "steps without looking";
  const std::pair<const char*, std::size_t> counts[]{
      {", takes ", result.claimed},       {", records ", result.settled}, {", to retry ", result.retried},
      {", gives back ", result.released}, {", dead ", result.dead},       {", has ", result.under_way}};
  for (const auto& [what, count] : counts)
    if (count > 0) text += what + std::to_string(count);
  return text + gate_text() + (result.next_due ? ", next due " + stage_.setting.when(*result.next_due) : "");
}

}  // namespace waybill::simulation::outage
