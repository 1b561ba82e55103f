// Turns a service's options into a plan for each of its stores: the routes, their workers and gates (flow control and
// rate limit), and the destinations that stores share. A plan then supplies the options and transports with which the
// store's relay is opened.

#include "service/store_plan.hpp"

#include <algorithm>

#include "base/url/scheme_traits.hpp"
#include "core/internal/owner.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/removal_rules.hpp"
#include "core/internal/rule_values.hpp"
#include "core/internal/saved_routes.hpp"
#include "engine/control/relay_conflicts.hpp"
#include "engine/rules/ruled_options.hpp"
#include "features/subscriptions/subscription_service.hpp"
#include "waybill/detail/unknown_scheme.hpp"

namespace waybill {
namespace {

/// Returns whether the process has set any polling interval itself. That setting is then meant for an idle relay too,
/// so the rule `idle-poll` is ignored.
bool has_explicit_poll_interval(const ServiceOptions& options) {
  const ServiceOptions usual;
  const auto is_pace = [](const std::string& name) { return name == "poll" || name == "recovery"; };
  return options.idle_poll != usual.idle_poll || options.poll != usual.poll || options.recovery != usual.recovery ||
         std::any_of(options.named.begin(), options.named.end(), is_pace);
}

/// Returns the options with the rules applied, and with an empty list of stores.
ServiceOptions options_with_rules_applied(const StoreRules& rules, const StoreTraits& store, ServiceOptions options,
                                          const LogSink& log) {
  options.stores.clear();
  apply_order_rules(rules, options.ordering, options.dead_head, store, log);
  options.maintenance.retention = retention_by(rules, options.maintenance.retention, options.named, log);
  apply_retry_rule(rules, store, options.retry, options.named, log);
  options.write_once =
      value_by(rules, store, "write-once", options.write_once ? "yes" : "no", "no", options.named, log) == "yes";
  if (!has_explicit_poll_interval(options))
    options.idle_poll = parse_duration(rules.value_or_default("idle-poll", store)).value_or(Duration{0});
  apply_batch_rule(rules, store, options.smallest_batch, options.batch, options.named, log);
  return options;
}

void choose_routes(StorePlan& plan) {
  std::vector<RouteOptions>& routes = plan.served.routes;
  for (RouteOptions& route : routes) {
    if (!route.max_age && route.url != kHandoverUrl) route.max_age = plan.options.max_age;
    if (!route.policy.every && route.url != kHandoverUrl) route.policy.every = plan.options.every;
    require_valid(route.policy, route.max_age);
  }
  arrange_routes(routes, plan.connectors.check_url);
  if (routes.empty() && plan.connectors.open_subscription)
    routes = route_for_subscriptions(plan.served.store,
                                     plan.connectors.expects_subscriptions || !plan.served.subscriptions.empty());
  if (routes.empty() && plan.served.sources.empty())
    throw ConfigError("there is no route, so events have nowhere to go; add one, as `--to stdout:` does");
  if (!routes.empty() && !plan.connectors.open_route) throw ConfigError("Connectors::open_route is empty");
  if (!plan.served.subscriptions.empty() && !plan.connectors.open_subscription)
    throw ConfigError("subscriptions need Connectors::open_subscription, and a build with WAYBILL_WITH_SUBSCRIPTIONS");
  for (const RouteOptions& route : routes) plan.worker_counts.push_back(route.workers.value_or(plan.options.workers));
}

bool takes_every_type(const RouteOptions& route) {
  return route.event_types.empty() || route.event_types.contains("*");
}

void restrict_to_handled_types(Gate& gate, const RouteOptions& route, const LogSink& log) {
  if (takes_every_type(route)) return;
  gate.take_only(route.event_types, [log, name = route.name()](const PausedEndpoint& one) {
    log(LogLevel::warning, name + " is unavailable for " + one.name + ": " + one.error);
  });
}

/// Gives each route the destination in `known` that an earlier store has for the same route, or else a new one. The
/// route's gate shares that destination's state and rate, but an operator pauses it for this store alone.
void assign_shared_destinations(StorePlan& plan, std::vector<std::shared_ptr<SharedDestination>>& known) {
  for (std::size_t at = 0; at < plan.served.routes.size(); ++at) {
    const RouteOptions& route = plan.served.routes[at];
    std::size_t same = 0;
    while (same < known.size() && !known[same]->matches_route(route)) ++same;
    if (same == known.size())
      known.push_back(std::make_shared<SharedDestination>(route, plan.worker_counts[at], plan.options.lease / 3));
    known[same]->add_store();
    plan.destinations.push_back(known[same]);
    plan.gates.push_back(known[same]->gate()->with_own_pause());
    plan.gates.back()->set_rest_length(route.policy.every.value_or(Duration{0}));
    restrict_to_handled_types(*plan.gates.back(), route, plan.log);
  }
}

void require_distinct_names(const std::vector<ServedStore>& stores) {
  if (stores.empty()) throw ConfigError("a service needs a store");
  for (auto one = stores.begin(); one != stores.end(); ++one)
    if ((stores.size() > 1 && one->name.empty()) ||
        std::any_of(stores.begin(), one, [&](const ServedStore& other) { return other.name == one->name; }))
      throw ConfigError("each of several stores needs a name of its own");
}

}  // namespace

bool StorePlan::has_shared_destination() const {
  return std::any_of(destinations.begin(), destinations.end(), [](const auto& one) { return one->is_shared(); });
}

// Returns the name under which relays divide the store's partitions, or "" if this one does not. It is a hash of the
// routes' patterns and event types, so only relays that deliver the same events share partitions. Otherwise one would
// hold partitions whose events only another can deliver. Relays that claim get another group than write-once relays,
// which yield to them instead of sharing.
std::string StorePlan::partition_group(bool writes_once) const {
  if (!writes_once && !options.partitions) return {};
  std::string patterns;
  for (const RouteOptions& route : served.routes) {
    patterns += route.pattern.to_string() + '\n';
    if (takes_every_type(route)) continue;
    for (const std::string& type : route.event_types) patterns += '\t' + type + '\n';
  }
  return std::to_string(Partitions::hash_of(patterns)) + (writes_once ? "" : " claims");
}

RunnerOptions StorePlan::runner_options() const {
  RunnerOptions runner;
  runner.workers = worker_counts;
  runner.poll = options.poll;
  runner.idle_poll = options.idle_poll;
  runner.shutdown_deadline = options.shutdown_deadline;
  runner.overlap = options.overlap;
  runner.on_stuck = options.on_stuck;
  RelayOptions& relay = runner.relay;
  relay.claim.owner = options.owner.empty() ? unique_owner() : options.owner;
  relay.has_rules_applied = true;
  relay.claim.limit = options.batch;
  relay.smallest_batch = options.smallest_batch;
  relay.rejects_unreadable = rules.value("preset") == "device";
  relay.claim.lease = options.lease;
  relay.claim.ordering = options.ordering.value_or(Ordering::aggregate);
  relay.claim.dead_head = options.dead_head.value_or(DeadHead::skip);
  relay.recovery_interval = options.recovery;
  relay.delivery_budget = options.lease * 2 / 3;
  relay.cancel_dead = options.cancel_dead;
  relay.critical = options.critical;
  relay.debug = transport_context().debug;
  return runner;
}

OpenContext StorePlan::transport_context() const {
  OpenContext context;
  context.log = log;
  if (options.debug) context.debug = [this](std::string_view line) { options.debug(message_prefix().append(line)); };
  context.open_store = transport_store;
  return context;
}

std::unique_ptr<ITransport> StorePlan::decorate_transport(const std::string& name,
                                                          std::unique_ptr<ITransport> inner) const {
  return options.wrap_transport ? options.wrap_transport(name, std::move(inner)) : std::move(inner);
}

WriteOnceOptions StorePlan::write_once_options() const {
  const auto [archive_after, purge_after] = options.maintenance.retention;
  // With so short a retention and no archive, a write-once relay purges each event as soon as it is delivered.
  const bool purges = !archive_after && purge_after && *purge_after <= std::chrono::seconds{1};
  return {.group = partition_group(true),
          .lease = options.lease,
          .purge = purges,
          .log = log,
          .gates = gates,
          .stopwatch = steady_time};
}

// Returns the routes for one worker. It needs all of them to tell which events are its own, since an event goes to the
// first route that matches. But only the route at the index `only` gets a transport.
std::vector<Route> StorePlan::open_routes(std::size_t only, const std::optional<WriteOnce>& write_once,
                                          const ListedRelay* listed) const {
  OpenContext context = transport_context();
  detail::TransportStore store = transport_store;
  if (write_once) store.connect = [mode = *write_once, own = served.store] { return mode.wrap(own.connect()); };
  if (listed != nullptr)
    store.other_sender = [own = *listed, only](IEventRepository& open) { return other_sender(open, own, only); };
  context.open_store = std::move(store);
  std::vector<Route> routes;
  for (const RouteOptions& given : served.routes) {
    if (!context.routes.empty()) context.routes.back().take = false;  // An earlier route takes those events.
    context.routes.push_back({given.pattern, true});
    Route route;
    route.pattern = given.pattern;
    route.name = given.name();
    const auto open = [&] { return connectors.open_route(given.url, context); };
    if (routes.size() == only) route.transport = decorate_transport(route.name, destinations[only]->connect(open));
    route.retry = given.policy.retry_or(options.retry);
    route.gate = gates[routes.size()];
    route.budget = given.policy.deadline;
    if (connectors.timeout_of) route.timeout = connectors.timeout_of(given.url);
    route.cancel_dead = given.policy.cancel_dead;
    route.max_age = given.max_age;
    route.pause_after = given.policy.pause_after;
    route.advice = served.advice;
    routes.push_back(std::move(route));
  }
  return routes;
}

PlanWithStoreRules::PlanWithStoreRules(const StorePlan& given, IEventRepository& store)
    : rules_(read_rules(store)),
      options_(options_with_rules_applied(rules_, store.store_traits(), given.options, given.log)),
      plan_{options_,           given.connectors, given.served,       given.log, given.worker_counts,
            given.destinations, given.gates,      given.log_listener, rules_} {
  for (const Finding& retired : detail::retired_rule_findings(rules_))
    plan_.log(LogLevel::warning, retired.detail + " -> " + retired.advice);
  for (std::size_t at = 0; plan_.leaves_unhandled_types_to_others() && at < plan_.served.routes.size(); ++at)
    if (RouteOptions& route = plan_.served.routes[at]; route.event_types.empty() && plan_.connectors.event_types_of) {
      route.event_types = plan_.connectors.event_types_of(route.url);
      restrict_to_handled_types(*plan_.gates[at], route, plan_.log);
    }
  // A route such as Kafka's gets a second worker, which reads the store while the first waits for receipts. That is not
  // done if the number of workers was set, or if other stores share the destination.
  const std::vector<std::string>& named = given.options.named;
  if (given.options.workers != 1 || std::count(named.begin(), named.end(), "workers") != 0) return;
  for (std::size_t at = 0; at < plan_.worker_counts.size(); ++at)
    if (const RouteOptions& route = plan_.served.routes[at];
        traits_of_scheme(route.url).gains_from_second_worker && !route.workers && !plan_.destinations[at]->is_shared())
      plan_.worker_counts[at] = 2;
}

std::vector<StorePlan> plan_stores(const ServiceOptions& options, const Connectors& connectors) {
  require_distinct_names(options.stores);
  std::vector<StorePlan> plans;
  std::vector<std::shared_ptr<SharedDestination>> known;
  for (const ServedStore& served : options.stores) {
    StorePlan plan{options, connectors, served, {}};
    if (!plan.served.telemetry) plan.served.telemetry = std::make_shared<NoTelemetry>();
    plan.log = [sink = options.log, prefix = plan.message_prefix()](LogLevel level, std::string_view line) {
      if (sink) sink(level, prefix + std::string{line});
    };
    if (options.log) plan.log_listener = served.store.listen(plan.log);
    plan.served.store = Store([store = served.store, lease = options.lease] {
      return detail::with_limited_transactions(store.connect(), lease);
    });
    try {
      choose_routes(plan);
    } catch (const ConfigError& error) {
      std::rethrow_exception(detail::with_message_prefix(plan.message_prefix(), error));
    }
    assign_shared_destinations(plan, known);
    plans.push_back(std::move(plan));
  }
  return plans;
}

void open_shared_transports(const std::vector<StorePlan>& plans) {
  OpenContext context;
  context.log = plans.front().options.log;
  context.debug = plans.front().options.debug;
  for (const StorePlan& plan : plans)
    for (std::size_t at = 0; at < plan.destinations.size(); ++at)
      plan.destinations[at]->fill_pool([&] { return plan.connectors.open_route(plan.served.routes[at].url, context); });
}

}  // namespace waybill
