// Opens, runs and closes everything that a service does for one store: the routes' workers, the subscriptions, the
// sources, maintenance and the status writer. A run also ends when the store's rules change, so that a new one can
// apply them.
//
// The thread that calls run() runs the routes' Runner. The subscriptions, each source, maintenance and the status
// writer have threads of their own. `store_` is the connection for background work, and needs the lock of
// `background_connection_` once those threads run.
//
// A "write-once" relay delivers events without claiming their rows. A relay that starts beside it
// must await a "handover", or it would deliver those events again.

#include "service/store_service.hpp"

#include <algorithm>

#include "base/url/scheme_traits.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/owner.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "engine/relay/age_limit.hpp"
#include "engine/relay/running.hpp"
#include "service/address_check.hpp"

namespace waybill {
namespace {

std::unique_ptr<SubscriptionService> make_subscription_service(const StorePlan& plan, ITelemetry& telemetry,
                                                               PeriodicTask& writing, const SourceThreads& sources) {
  if (!plan.connectors.open_subscription) return std::make_unique<SubscriptionService>();
  SubscriptionRunnerOptions options;
  options.on_error = [&writing] { writing.wake(); };
  options.poll = plan.options.poll;
  options.idle_poll = plan.options.idle_poll;
  options.shutdown_deadline = plan.options.shutdown_deadline;
  const auto open = [&plan](const Subscription& one, Timestamp now) {
    return plan.decorate_transport("subscription:" + one.name,
                                   plan.connectors.open_subscription(one, now, plan.transport_context()));
  };
  options.subscriptions = {plan.runner_options().relay, plan.options.retry, plan.served.subscriptions, open,
                           plan.connectors.timeout_of};
  options.subscriptions.is_dead_head_unset = !plan.options.dead_head;
  options.subscriptions.relay.may_deliver = sources.may_deliver();
  return serve_subscriptions({plan.served.store, plan.served.routes, std::move(options), plan.log}, telemetry);
}

ListedRelay listed_relay(const StorePlan& plan, const std::string& owner, bool is_write_once_relay) {
  ListedRelay relay{owner, plan.options.lease};
  relay.write_once = is_write_once_relay;
  relay.partition_group = plan.partition_group(is_write_once_relay);
  relay.partition_owner = unique_owner();
  relay.ordering = plan.options.ordering;
  relay.serves_subscriptions = plan.connectors.open_subscription != nullptr;
  for (const RouteOptions& route : plan.served.routes)
    relay.routes.push_back({route.name(), route.pattern.to_string(), plan.worker_counts[relay.routes.size()],
                            route.event_types, false, traits_of_scheme(route.url).has_one_sender,
                            replays_from_store(route.url), states_of({route}).front().path_hash});
  return relay;
}

}  // namespace

StoreService::StoreService(const StorePlan& given, bool drain)
    : is_drain_(drain),
      background_connection_(std::make_shared<SideConnection>(given.served.store)),
      plan_with_rules_(given, *store_),
      plan_(plan_with_rules_.plan()),
      traits_(store_->store_traits()),
      options_(plan_.runner_options()),
      relay_list_entry_(listed_relay(plan_, options_.relay.claim.owner,
                                     plan_.options.write_once && !plan_.served.routes.empty() &&
                                         store_->services().write_once_table() != nullptr)),
      write_once_(open_write_once()),
      routes_(states_of(plan_.served.routes, options_.relay.claim.ordering, options_.relay.claim.dead_head)),
      sampler_(routes_, *plan_.served.telemetry),
      commands_(routes_, plan_.gates, plan_.log),
      shared_route_tracker_(plan_),
      registration_(relay_list_entry_, *store_, write_once_ ? &*write_once_ : nullptr,
                    {plan_.gates, [this] { runner_->idle_workers().wake_all(); }}, plan_.log),
      sources_(plan_, drain),
      status_writer_({plan_, routes_, commands_, sampler_, registration_, sources_, traits_.spares_flash, drain}),
      runner_(open_runner()) {
  require_url_fields_present(plan_, traits_.fixed_fields);
  store_->services().require_time_zone();
  subscriptions_ = make_subscription_service(plan_, sampler_, status_thread_, sources_);
  warn_of_clock_skew();
  // A preset can't know that a store of the user's lacks write-once, and that is nothing to warn of.
  if (plan_.options.write_once && runner_ && !write_once_ && (given.options.write_once || traits_.has_existing_table))
    plan_.log(LogLevel::warning,
              "write-once works on Waybill's own table only; the events of this one are claimed as usual");
  // Only a server's connections are scarce. On SQLite, maintenance keeps its connection while it makes way for writers.
  const bool is_on_server = store_->services().is_on_server();
  const std::lock_guard turn(*background_connection_);
  maintenance_.emplace(given.options.maintenance, plan_.served.store, traits_, plan_.log, drain, plan_.rules,
                       given.options.named, is_on_server ? background_connection_ : nullptr);
  // This comes last, so that a service that can't begin writes nothing.
  registration_.join(*store_, drain, [this] {
    subscriptions_->take_waiting_events(*store_);
    status_writer_.open(*store_);
  });
  rules_check_task_.run_if_due([] {});  // They have just been read.
  status_thread_.start([this](bool woken) { return update_status(woken); });
}

std::optional<Duration> StoreService::update_status(bool woken) noexcept {
  status_writer_.note_store_error(store_error());
  std::optional<Duration> wait;
  const auto update = [&](IEventRepository& store) {
    wait = status_writer_.update(store, woken);
    wait = sooner(wait, stop_if_rules_changed(store, woken));
  };
  try {
    background_connection_->use(update);
  } catch (const std::exception&) {
    // The server refuses a temporary connection, so wait for the shared one.
    const std::lock_guard turn(*background_connection_);
    update(*store_);
  }
  return wait;
}

// Ends the run if the store's rules have changed. This needs no timer of its own: a commit to a SQLite file wakes the
// status writer, and on a server the writer runs anyway to renew the relay's entry.
std::optional<Duration> StoreService::stop_if_rules_changed(IEventRepository& store, bool woken) noexcept {
  if (is_drain_ || !runner_ || have_rules_changed_) return std::nullopt;
  if (woken || registration_.must_renew_entry()) rules_check_task_.want();
  try {
    // read_rules() is not used here, because it would report a revoked privilege as a store without rules.
    rules_check_task_.run_if_due([&] { have_rules_changed_ = notes::kRules.read(store) != plan_.rules; });
  } catch (const std::exception&) {
    return std::nullopt;  // The status writer tells what is wrong with the store.
  }
  if (!have_rules_changed_) return registration_.must_renew_entry() ? std::nullopt : rules_check_task_.wait();
  plan_.log(LogLevel::info, "the store's rules have changed; the relay finishes what is under way, and follows them");
  stop_background_work(false);
  runner_->stop_within(std::chrono::days{365});  // Nobody waits for this end, so no delivery is cut short.
  return std::nullopt;
}

std::optional<WriteOnce> StoreService::open_write_once() {
  if (!relay_list_entry_.write_once) return std::nullopt;
  WriteOnceOptions options = plan_.write_once_options();
  options.owner = relay_list_entry_.partition_owner;
  return WriteOnce(std::move(options));
}

// Returns whether the number of event types that are held up has changed, be it for want of a handler or by a delivery
// that hangs. Neither counts as activity of the relay, so without this check nothing would wake the status writer to
// record them.
bool StoreService::have_waiting_types_changed() {
  std::size_t waiting = 0;
  for (std::size_t at = 0; at < plan_.gates.size(); ++at)
    waiting += plan_.served.routes[at].event_types.empty() ? plan_.gates[at]->hanging_deliveries().size()
                                                           : plan_.gates[at]->state().endpoints_paused;
  return waiting_type_count_.exchange(waiting) != waiting;
}

std::unique_ptr<Runner> StoreService::open_runner() {
  if (routes_.empty()) return nullptr;
  // Such a source confirms a message only after its delivery, and its broker would not wait that long.
  const auto rests = [](const RouteOptions& route) { return route.policy.every.has_value(); };
  if (traits_.is_in_memory && !plan_.served.sources.empty() && std::ranges::any_of(plan_.served.routes, rests))
    throw ConfigError("every: a source's events can't wait in memory for their round; give the relay a store on disk");
  const auto has_max_age = [](const RouteOptions& route) { return route.max_age.has_value(); };
  if (traits_.may_have_local_times && std::any_of(plan_.served.routes.begin(), plan_.served.routes.end(), has_max_age))
    plan_.log(LogLevel::warning, "the table's times may be local, so events expire up to " +
                                     format_duration(kLocalTimeMargin) +
                                     " later than max_age says -> add time_zone=UTC, or your writers' zone, to the "
                                     "store's URL");
  RunnerOptions options = options_;
  options.drain = is_drain_;
  options.relay.may_deliver = sources_.may_deliver();
  options.expects_events = [this] { return sources_.is_any_running(); };
  if (plan_.options.partitions) options.partition_group = relay_list_entry_.partition_group;
  options.partition_owner = relay_list_entry_.partition_owner;
  options.trust_wakeups = traits_.wakes_for_all_work;
  if (traits_.spares_flash) options.relay.record_within *= 4;
  // Workers call this hook with their own connection before each step, and now and then while they wait. It returns
  // true if something has changed for which all workers must be woken.
  options.steer = [this](IEventRepository& own) {
    subscriptions_->start_if_needed(own);
    const bool availability_changed = shared_route_tracker_.has_availability_changed();
    const bool has_types = have_waiting_types_changed();
    return commands_.poll(own) || availability_changed || has_types;
  };
  options.on_activity = [this] { status_thread_.wake(); };
  const auto connect = [this] {
    std::unique_ptr<IEventRepository> store = plan_.served.store.connect();
    if (write_once_) store = write_once_->wrap(std::move(store));
    return shared_route_tracker_.wrap_connection(plan_.options.wrap_store ? plan_.options.wrap_store(std::move(store))
                                                                          : std::move(store));
  };
  auto runner = std::make_unique<Runner>(
      connect, [this](std::size_t only) { return plan_.open_routes(only, write_once_, &relay_list_entry_); },
      std::move(options), sampler_, plan_.log);
  runner->open();
  return runner;
}

// Warns if the store's clock is off. A shared gate uses the clock of whichever store asks it, and would take a
// difference of more than a second for elapsed time.
void StoreService::warn_of_clock_skew() {
  if (!plan_.has_shared_destination()) return;
  const Timestamp time = store_->now();
  const Duration difference = std::chrono::abs(time - SystemClock{}.now());
  if (difference > std::chrono::seconds{1})
    plan_.log(LogLevel::warning,
              "its clock differs from this machine's by " + format_age(difference) +
                  "; the rates and breakers that it shares with other stores need clocks that agree");
}

void StoreService::end_write_once() {
  try {
    if (!runner_->lingers()) write_once_->resign(*store_);
  } catch (const StorageError& error) {
    plan_.log(LogLevel::warning, std::string(error.what()) + "; its partitions are free when their lease has run out");
  }
}

StoreReport StoreService::run() {
  StoreReport report;
  // A drain goes on without a source that fails, or one broker that is down would keep the others from being read.
  sources_.start([this] {
    if (!is_drain_) stop(false);
  });
  if (!runner_) sources_.wait();
  if (runner_) {
    registration_.await_handover(plan_.served.store, stop_);
    subscriptions_->begin();
    report.summary = runner_->run();
    report.dead_deliveries = subscriptions_->end(report.summary, is_drain_);
  }
  sources_.stop();
  source_error_ = sources_.wait();
  sources_.finish();
  report.sources = sources_.status();
  maintenance_->drained();
  return report;
}

std::optional<std::uint64_t> StoreService::close() {
  status_thread_.end();
  maintenance_->end();
  const std::lock_guard turn(*background_connection_);
  if (write_once_) end_write_once();
  status_writer_.close(*store_);
  if (!runner_) return std::nullopt;
  try {
    return store_->backlog().depth();
  } catch (const std::exception&) {
    return std::nullopt;
  }
}

void StoreService::stop_background_work(bool now) {
  stop_.stop();
  maintenance_->stop();  // Maintenance comes first, or a drain that is stopped might still begin its pass.
  sources_.stop();
  subscriptions_->stop(now);
}

void StoreService::stop(bool now) {
  stop_background_work(now);
  if (runner_) now ? runner_->stop_within(kImmediateStopDeadline) : runner_->stop();
}

std::string StoreService::store_error() const {
  const std::string error = runner_ ? runner_->store_error() : std::string{};
  return error.empty() ? subscriptions_->store_error() : error;
}

void StoreService::fill_status(StoreStatus& status) const {
  status.sources = sources_.status();
  if (runner_) {
    const std::string error = store_error();
    status.problem = error.empty() ? runner_->problem() : "the store: " + error;
    status.since_last_step = runner_->since_last_step();
    status.total = runner_->total();
    status.pace = runner_->pace();
  }
  // A relay waits out the outage of a source that it has read. One that has never read it may have a wrong URL, and
  // must not replace a relay that works.
  const auto is_usable = [&](const SourceStatus& source) {
    return source.trouble.empty() || stands_by(source.trouble) ||
           (runner_ && source.has_connected && !source.is_denied);
  };
  if (status.problem.empty() && !status.sources.empty() &&
      std::none_of(status.sources.begin(), status.sources.end(), is_usable))
    status.problem = status.sources[0].trouble;
}

}  // namespace waybill
