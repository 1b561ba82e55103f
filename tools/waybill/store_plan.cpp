#include "store_plan.hpp"

#include <sys/resource.h>

#include <algorithm>
#include <numeric>

#include "command_line.hpp"
#include "relay_output.hpp"
#include "routes.hpp"
#include "store_list.hpp"
#include "subscriptions/built_in.hpp"
#include "subscriptions/serving.hpp"
#include "waybill/owner.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill::cli {
namespace {

std::string advice_for(const RouteArgument& route, const Session& session) {
  const bool refuses = route.url.starts_with("http") && route.url.find("retry_on=4xx") == std::string::npos;
  return (refuses ? "with retry_on=4xx in the URL refused events are tried again; " : "") +
         ("--retry spreads attempts over a longer time; " + revival_advice(session));
}

std::vector<Route> open_routes(const StorePlan& plan, std::size_t only, const TransportRegistry& transports,
                               Observer& observer, OpenContext context) {
  std::vector<Route> routes;
  for (const RouteArgument& argument : plan.routes) {
    if (!context.routes.empty()) context.routes.back().take = false;  // an earlier route takes them
    context.routes.push_back({argument.pattern, true});
    Route route;
    route.pattern = argument.pattern;
    route.name = name_of(argument);
    if (routes.size() == only) {
      auto transport = plan.destinations[only]->connect([&] { return transports.open(argument.url, context); });
      route.transport =
          observer.trace_route(route.name, with_debug_log(std::move(transport), route.name, context.debug));
    }
    route.retry = argument.retry.value_or(plan.retry);
    route.gate = plan.gates[routes.size()];
    route.budget = argument.deadline;
    route.timeout = timeout_of(argument.url);
    route.cancel_dead = argument.cancel_dead;
    route.advice = advice_for(argument, plan.session);
    routes.push_back(std::move(route));
  }
  return routes;
}

void choose_routes(StorePlan& plan) {
  plan.routes = chosen_routes(plan.arguments.to, plan.session);
  plan.retry = RetryPolicy::parse(plan.arguments.retry);
  const std::string& prefix = plan.session.common.log_prefix;
  if constexpr (kWithSubscriptions)
    if (plan.routes.empty()) plan.routes = route_for_subscriptions(plan);
  if (plan.routes.empty())
    throw ConfigError(prefix + "where to? Say --to URL, such as --to stdout:" +
                      (plan.name.empty() ? "" : ", or give it a [[store.route]]"));
  for (const RouteArgument& route : plan.routes)
    plan.workers.push_back(route.workers.value_or(static_cast<unsigned>(plan.arguments.workers)));
  const unsigned all = std::accumulate(plan.workers.begin(), plan.workers.end(), 0U);
  if (all > kMostWorkers)
    throw ConfigError(prefix + std::to_string(plan.routes.size()) + " routes with " + std::to_string(all) +
                      " workers in all: each is a thread with a connection to the store, " +
                      std::to_string(kMostWorkers) +
                      " at most. One route can take many topics (order.*), and an "
                      "http: address can name them ({topic})");
}

void find_destinations(StorePlan& plan, std::vector<std::shared_ptr<Destination>>& known) {
  for (std::size_t at = 0; at < plan.routes.size(); ++at) {
    const RouteArgument& route = plan.routes[at];
    std::size_t same = 0;
    while (same < known.size() && !known[same]->serves(route)) ++same;
    if (same == known.size())
      known.push_back(std::make_shared<Destination>(route, plan.workers[at], plan.arguments.lease / 3));
    known[same]->add_store();
    plan.destinations.push_back(known[same]);
    plan.gates.push_back(known[same]->gate()->with_own_pause());
  }
}

}  // namespace

bool StorePlan::shares_a_route() const {
  return std::any_of(destinations.begin(), destinations.end(), [](const auto& one) { return one->is_shared(); });
}

RunnerOptions StorePlan::runner_options() const {
  RunnerOptions options;
  options.workers = workers;
  options.poll = arguments.poll;
  options.shutdown_deadline = arguments.shutdown_deadline;
  options.drain = arguments.drain;
  options.overlap = arguments.overlap;
  options.on_stuck = end_programs;  // a run that is stuck is the process's last
  if (arguments.partitions) {
    std::string patterns;
    for (const RouteArgument& route : routes) patterns += route.pattern.to_string() + '\n';
    options.partition_group = std::to_string(Partitions::hash_of(patterns));
  }
  RelayOptions& relay = options.relay;
  relay.claim.owner = arguments.owner.empty() ? unique_owner() : arguments.owner;
  relay.claim.limit = arguments.batch;
  relay.claim.lease = arguments.lease;
  relay.claim.ordering = arguments.order == "aggregate" ? Ordering::aggregate : Ordering::none;
  relay.claim.dead_head = arguments.dead_head == "skip" ? DeadHead::skip : DeadHead::block;
  relay.recovery_interval = arguments.recovery;
  relay.delivery_budget = arguments.lease * 2 / 3;
  relay.cancel_dead = arguments.cancel_dead;
  relay.critical = arguments.critical;
  return options;
}

RelayRunner::OpenRoutes StorePlan::route_opener(const TransportRegistry& transports, Observer& observer,
                                                const OpenContext& context) const {
  return [this, &transports, &observer, context](std::size_t only) {
    return open_routes(*this, only, transports, observer, context);
  };
}

StorePlans plan_stores(const RelayArguments& arguments, const Session& session) {
  StorePlans plans;
  if (session.common.listed.empty()) plans.push_back({arguments, session});
  for (const ListedStore& store : session.common.listed)
    plans.push_back({arguments, session_for(session, store), store.name});
  std::vector<std::shared_ptr<Destination>> known;
  unsigned workers = 0;
  for (StorePlan& plan : plans) {
    // For other verbs the name means the outbox: advice must spell out the URL of the messages.
    if (arguments.verb == "work") plan.session.common.listed_as.clear();
    choose_routes(plan);
    find_destinations(plan, known);
    workers = std::accumulate(plan.workers.begin(), plan.workers.end(), workers);
  }
  if (workers > kMostWorkersOfAllStores)
    throw ConfigError(std::to_string(plans.size()) + " stores with " + std::to_string(workers) +
                      " workers in all: each store has a thread and a connection for each worker of its routes, " +
                      std::to_string(kMostWorkersOfAllStores) + " at most. Take fewer workers, or several relays");
  return plans;
}

void fill_pools(const StorePlans& plans, const TransportRegistry& transports, const OpenContext& context) {
  for (const StorePlan& plan : plans)
    for (std::size_t at = 0; at < plan.routes.size(); ++at)
      plan.destinations[at]->fill_pool([&] { return transports.open(plan.routes[at].url, context); });
}

// A worker has half a dozen files open, a store twice that besides, ZeroMQ and subscriptions some for each peer, and
// many systems begin with a limit of 1024.
void allow_open_files(const StorePlans& plans) {
  rlim_t besides = 80;
  rlim_t wanted = 0;
  for (const StorePlan& plan : plans) {
    if (!plan.arguments.allowed.empty() || !plan.session.common.subscriptions.empty()) besides = 65536;
    wanted += 20 + 10 * std::accumulate(plan.workers.begin(), plan.workers.end(), rlim_t{0});
    for (const RouteArgument& route : plan.routes)
      if (route.url.starts_with("zmq+")) besides = 65536;
  }
  wanted += besides;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
  limit.rlim_cur = std::min(wanted, limit.rlim_max);
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

bool spares_flash(const Url& store) {
  const std::string* profile = store.option("profile");
  return profile != nullptr && *profile == "device";
}

std::string revival_advice(const Session& session) {
  return "`" + command_for(session, "retry") + " --status dead` gives dead events a fresh start, unless cancelled";
}

}  // namespace waybill::cli
