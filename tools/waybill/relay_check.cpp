#include "relay_check.hpp"

#include "daemon/listen_check.hpp"
#include "store_setup.hpp"
#include "subscriptions/built_in.hpp"
#include "subscriptions/serving.hpp"
#include "waybill/transports/trial.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::cli {
namespace {

// The same runner is opened as for a run, so that whatever a start refuses is refused here. Its workers get a store in
// memory: beside a running relay the database may have no room for all their connections.
void open_trial_runner(const StorePlan& plan, const TransportRegistry& transports, OpenContext context,
                       bool has_tables) {
  const Session& session = plan.session;
  const RelayRunner::OpenRepository stand_in = [&session] { return session.stores.open("memory:"); };
  const RelayRunner::OpenRepository to_read = [&session] { return session.open(OpenMode::read_only); };
  context.open_store = has_tables ? to_read : stand_in;
  Observer nobody;
  NoTelemetry none;
  RelayRunner{stand_in, plan.route_opener(transports, nobody, context), plan.runner_options(), none}.open();
}

void check_urls(const StorePlan& plan, const TransportRegistry& transports) {
  if (!plan.name.empty()) plan.session.stores.check(plan.session.common.store);
  for (const RouteArgument& route : plan.routes) transports.check(route.url);
  if constexpr (kWithSubscriptions) check_subscriptions(plan, transports);
}

/// Calls `check` with each plan, and adds the store's name to what it finds wrong.
void check_each(const StorePlans& plans, const std::function<void(const StorePlan&)>& check) {
  for (const StorePlan& plan : plans) {
    try {
      check(plan);
    } catch (const ConfigError& error) {
      throw ConfigError(plan.session.common.log_prefix + error.what());
    }
  }
}

}  // namespace

void check_relay(const Session& session, const StorePlans& plans) {
  const RelayArguments& arguments = plans.front().arguments;
  ListenCheck places{arguments.verb, session.log()};
  if (!arguments.listen.empty()) places.address(server::ListenAddress::parse(arguments.listen));
  TransportRegistry transports{"transport"};
  register_trial_transports(transports, [&](const std::string& endpoint) { places.zmq_endpoint(endpoint); });
  check_each(plans, [&](const StorePlan& plan) { check_urls(plan, transports); });
  allow_open_files(plans);
  fill_pools(plans, transports, session.transport_context(session.log()));
  std::size_t away = 0;
  check_each(plans, [&](const StorePlan& plan) {
    check_upkeep(arguments.upkeep, plan.session);
    bool has_tables = false;
    try {
      has_tables = check_store(plan.session, arguments.create_tables);
      if (has_tables) log_writer_findings(*plan.session.open(OpenMode::read_only), plan.session.log());
    } catch (const StorageError& error) {
      if (plan.name.empty()) throw;
      plan.session.log()(LogLevel::warning, error.what());
      ++away;
    }
    open_trial_runner(plan, transports, plan.session.transport_context(plan.session.log()), has_tables);
  });
  const std::string but = std::to_string(away) + " of " + std::to_string(plans.size()) + " stores can't be opened";
  if (away == plans.size() || (away > 0 && arguments.drain)) throw StorageError(ErrorCode::unavailable, but);
  session.tell("options and routes are sound" + (away == 0 ? "" : "; " + but));
}

void rehearse_relay(const RelayArguments& arguments, const Session& session) {
  const StorePlans plans = plan_stores(arguments, session);
  TransportRegistry transports{"transport"};
  register_trial_transports(transports, [](const std::string&) {});
  check_each(plans, [&](const StorePlan& plan) { check_urls(plan, transports); });
  fill_pools(plans, transports, {});
  check_each(plans, [&](const StorePlan& plan) { open_trial_runner(plan, transports, {}, false); });
}

}  // namespace waybill::cli
