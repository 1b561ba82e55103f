#include "relay_job.hpp"

#include <algorithm>
#include <csignal>

#include "daemon/daemon.hpp"
#include "many_stores.hpp"
#include "relay_check.hpp"
#include "relay_watch.hpp"
#include "routes.hpp"
#include "store_delivery.hpp"
#include "verb.hpp"
#include "warnings.hpp"

namespace waybill::cli {
namespace {

void warn_of_routes(const Session& session, const StorePlans& plans) {
  std::vector<std::string> seen;
  for (const StorePlan& plan : plans)
    for (const RouteArgument& route : plan.routes) {
      if (std::find(seen.begin(), seen.end(), route.url) != seen.end()) continue;
      seen.push_back(route.url);
      warn_of_url(session.log(), route.url);
      if (const Duration timeout = given_timeout(route.url); route.deadline && *route.deadline < timeout)
        session.log()(LogLevel::warning, "route '" + name_of(route) + "': its deadline of " +
                                             format_duration(*route.deadline) + " ends a try before its timeout of " +
                                             format_duration(timeout) +
                                             "; leave the deadline out, or lower the timeout");
    }
}

/// No heartbeat extends the lease of a subscription, so its batches must end within one.
void warn_of_subscriptions(const StorePlan& plan) {
  const Duration most = plan.runner_options().relay.delivery_budget;
  for (const auto& [one, start] : plan.session.common.subscriptions) {
    const Duration wanted = one.deadline.value_or(given_timeout(one.to));
    if (wanted <= most) continue;
    plan.session.log()(LogLevel::warning, "subscription '" + one.name + "': a batch ends after " +
                                              format_duration(most) + ", two thirds of the lease, before its " +
                                              (one.deadline ? "deadline" : "timeout") + " of " +
                                              format_duration(wanted) + "; say --lease " + format_duration(3 * wanted));
  }
}

void warn_of_partitions(const StorePlan& plan) {
  if (plan.arguments.partitions && !plan.arguments.drain && spares_flash(plan.session.store_url()))
    plan.session.log()(LogLevel::warning,
                       "--partitions renews a lease in the store several times per --lease, so this relay writes to "
                       "the device while it is idle, despite profile=device; leave --partitions out: relays share a "
                       "store safely without it");
}

RunSummary attend_delivery(StoreDelivery& delivery, const StorePlan& plan, const server::Metrics& metrics,
                           Observer& observer, Daemon& daemon) {
  RelayWatch watch{plan.session,
                   observer,
                   {{plan, metrics, [&] { return delivery.problem(); }, [&] { return delivery.since_last_step(); }}}};
  delivery.open();
  watch.begin();
  const auto stop = [&] {
    ask_for_time_to_stop(plan.arguments.shutdown_deadline);
    delivery.stop();
  };
  RunSummary summary;
  daemon.attend([&] { summary = delivery.run(); }, stop, [&] { delivery.stop_now(); });
  return summary;
}

/// With one store, a start that can't open it fails.
int deliver_from_one(const StorePlans& plans, Observer& observer) {
  const StorePlan& plan = plans.front();
  server::Metrics metrics;
  // Before the Daemon, while Ctrl-C still ends the wait for a database.
  auto delivery =
      std::make_unique<StoreDelivery>(plan, observer, metrics_if_watched(metrics, plan.arguments, observer));
  Daemon daemon{plan.session.log()};
  const StoreReport report = delivery->close(attend_delivery(*delivery, plan, metrics, observer, daemon));
  const int status = report_relay(plan.session, plans, {&report, 1});
  if (report.summary.stuck) daemon.abandon(status);
  delivery.reset();
  daemon.go_on();
  return status;
}

}  // namespace

int run_relay(const RelayArguments& arguments, const Session& session) {
#ifndef WAYBILL_WITH_SERVE
  if (!arguments.listen.empty())
    throw ConfigError("--listen: this build has no HTTP server; build with -DWAYBILL_WITH_SERVE=ON");
#endif
  const std::unique_ptr<Observer> observer = session.observer();
  const StorePlans plans = plan_stores(arguments, session);
  warn_of_routes(session, plans);
  for (const StorePlan& plan : plans) {
    warn_of_subscriptions(plan);
    warn_of_partitions(plan);
  }
  if (arguments.check) {
    check_relay(session, plans);
    return kDone;
  }
  // A closed pipe or a file-size limit is an outcome of a delivery, not the end of the process.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  allow_open_files(plans);
  return session.common.listed.empty() ? deliver_from_one(plans, *observer)
                                       : deliver_from_many(session, plans, *observer);
}

}  // namespace waybill::cli
