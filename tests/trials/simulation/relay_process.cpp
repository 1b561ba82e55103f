#include "simulation/relay_process.hpp"

#include "simulation/faulty_store.hpp"
#include "simulation/transports.hpp"
#include "simulation/watched_connection.hpp"

namespace waybill::simulation {
namespace {

class StepCounter final : public ITelemetry {
 public:
  StepCounter(World& world, Process& process) : world_(world), process_(process) {}

  void count(std::string_view name, const Labels& /*labels*/, std::uint64_t /*by*/) noexcept override {
    if (name == "relay_steps_total") world_.stepped(process_);
  }
  void observe(std::string_view /*name*/, const Labels& /*labels*/,
               std::span<const Duration> /*values*/) noexcept override {}

 private:
  World& world_;
  Process& process_;
};

}  // namespace

RelayProcess::RelayProcess(World& world, int number) : world_(world), number_(number) {
  start();
  supervisor_ = std::thread([this] { supervise(); });
}

RelayProcess::~RelayProcess() {
  supervisor_.join();
  for (Life& life : lives_) life.thread.join();
}

// Only a tuned relay names what rules and defaults decide. For the others the service finds it out, as it does for
// users.
ServiceOptions RelayProcess::options(Process& process) const {
  const Scenario& scenario = world_.scenario;
  ServedStore served{.store = Store([&world = world_] { return std::make_unique<FaultyStore>(world); }),
                     .telemetry = std::make_shared<StepCounter>(world_, process)};
  for (const DestinationPlan& plan : std::span(scenario.destinations).first(scenario.routes))
    served.routes.push_back({.pattern = RoutePattern::parse(plan.topics),
                             .url = url_of(plan),
                             .policy = {.breaker = scenario.is_tuned() ? kBreaker : "", .every = scenario.every},
                             .label = plan.name});
  ServiceOptions options{.stores = {std::move(served)},
                         .maintenance = {.every = 0s},  // That is the operator's part.
                         .workers = scenario.workers,
                         .lease = scenario.lease,
                         .poll = scenario.poll,
                         .recovery = scenario.recovery_interval,
                         .critical = {"*_VITAL"},
                         .overlap = scenario.overlap,
                         .partitions = scenario.partitions,
                         .owner = process.caller.name,
                         .write_once = scenario.write_once,
                         .named = {"write-once"}};
  // Only untidy producers write that type. The option is left out elsewhere, since it turns off the rule that a
  // destination stops failing when no failed event is left.
  if (scenario.has_untidy_producers) options.cancel_dead = {std::string(kCancelledType) + "*"};
  if (scenario.is_tuned()) {
    options.batch = scenario.batch;
    options.named.emplace_back("batch");
    options.ordering = scenario.ordering;
    options.dead_head = scenario.dead_head;
    options.retry = RetryPolicy::parse(kRetry);
  }
  if (scenario.purge_at_once) options.maintenance.retention.purge_after = 1s;
  options.log = [this](LogLevel level, std::string_view line) { log(level, line); };
  options.wrap_store = [&world = world_](std::unique_ptr<IEventRepository> connection) {
    return std::make_unique<WatchedConnection>(world, std::move(connection));
  };
  return options;
}

void RelayProcess::log(LogLevel level, std::string_view line) const {
  world_.tell([&] { return "logs: " + std::string(line); });
  for (const auto& destination : world_.destinations)
    if (level != LogLevel::info && line.find(destination->plan().name) != std::string_view::npos)
      destination->flow_judge().warned();
}

void RelayProcess::start() {
  std::string name = "relay-" + std::to_string(number_);
  if (!world_.scenario.names_repeat) name += '.' + std::to_string(lives_.size() + 1);
  Life& life = lives_.emplace_back(Life{world_.new_process(std::move(name), number_)});
  life.thread = std::thread([this, &life] { live(life); });
}

void RelayProcess::supervise() {
  while (world_.wait(kNever, [this] { return !is_running(); })) {
    const bool has_faults = world_.faults != Faults{};
    const Duration pause = has_faults ? world_.chance.between(100ms, world_.scenario.lease * 2) : 100ms;
    has_faults ? world_.disturb(nullptr, pause) : world_.excuse(pause + 1s);
    if (!world_.wait(pause) || stays_down_) return;
    start();
  }
}

void RelayProcess::live(Life& life) {
  test::VirtualTime::join_group(&life.process);
  world_.tell([] { return "starts"; });
  try {
    serve(life);
  } catch (const StorageError&) {
    world_.history.count("start failed");
  } catch (const std::exception& error) {
    world_.judge([&] { throw Violation{"exception", error.what()}; });
  }
  world_.tell([] { return "is gone"; });
  world_.auditor.gone(life.process.caller);
  life.service = nullptr;
  life.process.has_ended = true;
  world_.notify();
}

void RelayProcess::serve(Life& life) {
  Process& process = life.process;
  RelayService service(options(process), connectors_to(world_));
  service.start();
  life.service = &service;
  if (!world_.wait(kNever, [&] { return life.must_stop; })) return service.stop_now();
  world_.tell([] { return "is asked to stop"; });
  const Duration asked = elapsed();
  service.stop();
  const bool was_stuck = service.wait().summary.stuck;
  life.service = nullptr;
  world_.history.count("shutdown");
  if (was_stuck || process.hindered_until >= asked) return world_.disturb(&process);
  world_.judge([&] { world_.auditor.shut_down(process.caller); });
}

// A relay that stops takes no events, and others may have to wait for its partitions until its deliveries have ended.
void RelayProcess::stop(bool for_good) {
  stays_down_ = for_good;
  lives_.back().must_stop = true;
  world_.excuse(ServiceOptions{}.shutdown_deadline * (world_.has_requests_under_way(process()) ? 1 : 0) + 1s);
  world_.notify();
}

std::vector<RouteStatus> RelayProcess::routes() const {
  const RelayService* const service = lives_.back().service;
  return service != nullptr ? service->status().routes : std::vector<RouteStatus>{};
}

}  // namespace waybill::simulation
