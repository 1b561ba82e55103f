// Implements RelayRunner: a Runner for the routes of a program that has no RelayService. It adds what a service does on
// its status thread: it keeps the relay's entry in the store's list of relays, and obeys the operators' commands.

#include "waybill/relay_runner.hpp"

#include "core/internal/relay_list.hpp"
#include "engine/control/operator_command_poller.hpp"
#include "engine/runner/relay_presence.hpp"
#include "engine/runner/runner.hpp"

namespace waybill {

class RelayRunner::Impl : public Runner {
 public:
  using Runner::Runner;
  ~Impl() { leave(); }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void open() {
    Runner::open();
    std::vector<RouteState> states;
    for (const Route* route : served_routes_) {
      states.push_back({route->pattern, route->name});
      gates_.push_back(route->gate);
    }
    commands_.emplace(std::move(states), gates_, log_);
    add_steering([this](IEventRepository& store) { return commands_->poll(store); });
    join();
  }

  RunSummary run() {
    if (!commands_) open();
    join();
    std::vector<Heartbeat::Renewal> renewals;
    presence_->await_handover(Store(open_repository_), stop_flag_);
    constexpr Duration kEvery = RelayRegistration::kEntryRenewalInterval;
    const SteadyTime now = std::chrono::steady_clock::now();
    if (presence_->must_renew_entry()) renewals.push_back({now + kEvery, kEvery, [this] { register_or_renew(); }});
    if (presence_->stands_by()) renewals.push_back({now, Standby::kLookInterval, [this] { take_over_if_free(); }});
    RunSummary summary = Runner::run(renewals);
    if (!lingers()) leave();
    return summary;
  }

 private:
  void join() {
    if (presence_) return;
    ListedRelay relay{.owner = options_.relay.claim.owner,
                      .lease = options_.relay.claim.lease,
                      .serves_subscriptions = false,
                      .partition_group = options_.partition_group,
                      .partition_owner = options_.partition_owner,
                      .ordering = ordering_};
    for (const Route* route : served_routes_)
      relay.routes.push_back({route->name, route->pattern.to_string(), options_.workers[relay.routes.size()]});
    presence_.emplace(relay, *store_, store_->write_once(),
                      Standby::Routes{gates_, [this] { idle_workers().wake_all(); }}, log_);
    try {
      presence_->join(*store_, options_.drain, [this] { register_or_renew(); });
    } catch (const std::exception&) {
      leave();
      throw;
    }
  }

  // The runner delivers even if it may not write the list.
  void register_or_renew() try {
    (void)presence_->register_or_renew(*store_, {});
  } catch (const std::exception& error) {
    warn(error);
  }

  void take_over_if_free() try {
    if (presence_->may_take_over(*store_)) register_or_renew();
  } catch (const std::exception& error) {
    warn(error);
  }

  void warn(const std::exception& error) {
    if (std::exchange(last_warning_, error.what()) != error.what())
      log_(LogLevel::warning, "showing this relay to others: " + last_warning_);
  }

  void leave() noexcept {
    try {
      if (presence_) presence_->unregister(*store_);
    } catch (const std::exception&) {
      // The entry will count as lost.
    }
    presence_.reset();
    for (const auto& gate : gates_) gate->set_standing_by(false);  // The program may use its gates again.
  }

  std::vector<std::shared_ptr<Gate>> gates_;
  std::optional<OperatorCommandPoller> commands_;
  std::optional<RelayPresence> presence_;
  std::string last_warning_;
};

RelayRunner::RelayRunner(OpenRepository open_repository, OpenRoutes open_routes, RunnerOptions options,
                         ITelemetry& telemetry, LogSink log)
    : impl_(std::make_unique<Impl>(std::move(open_repository), std::move(open_routes), std::move(options), telemetry,
                                   std::move(log))) {}

// A delivery that is still under way may call the runner, so the threads end while it is whole.
RelayRunner::~RelayRunner() { impl_->end_threads(); }

void RelayRunner::open() { impl_->open(); }
RunSummary RelayRunner::run() { return impl_->run(); }
Duration RelayRunner::since_last_step() const { return impl_->since_last_step(); }
std::string RelayRunner::problem() const { return impl_->problem(); }
std::string RelayRunner::store_error() const { return impl_->store_error(); }
void RelayRunner::stop() noexcept { impl_->stop(); }
void RelayRunner::stop_now() noexcept { impl_->stop_within(kImmediateStopDeadline); }
void RelayRunner::stop_within(Duration deadline) noexcept { impl_->stop_within(deadline); }
bool RelayRunner::lingers() const noexcept { return impl_->lingers(); }
StepResult RelayRunner::total() const { return impl_->total(); }
IdlePace RelayRunner::pace() const noexcept { return impl_->pace(); }

}  // namespace waybill
