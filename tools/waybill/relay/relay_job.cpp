// Runs a RelayService for the verbs `relay`, `work` and `consume`: it builds the options, connects to the stores, and
// keeps the service running until a signal ends it.
//
// The command has one Session, and store_sessions() derives one from it for each [[store]] of the configuration
// (`common.listed`). Those are the `stores` here, in the same order as ServiceOptions::stores.

#include "relay/relay_job.hpp"

#include <sys/resource.h>

#include <algorithm>
#include <csignal>
#include <mutex>

#include "config/route_arguments.hpp"
#include "config/store_list.hpp"
#include "config/warnings.hpp"
#include "core/internal/choice.hpp"
#include "daemon/daemon.hpp"
#include "daemon/reload.hpp"
#include "features/subscriptions/allowed_destinations.hpp"
#include "relay/drain_progress.hpp"
#include "relay/relay_check.hpp"
#include "relay/relay_monitoring_scope.hpp"
#include "relay/relay_report.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "waybill/transports/connectors.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill::cli {
namespace {

unsigned total_workers_of(const ServedStore& store, const ServiceOptions& options) {
  unsigned all = 0;
  for (const RouteOptions& route : store.routes) all += route.workers.value_or(options.workers);
  return all;
}

void require_workers_within_limit(std::span<const Session> stores, const ServiceOptions& options) {
  unsigned all = 0;
  for (std::size_t at = 0; at < stores.size(); ++at) {
    const unsigned workers = total_workers_of(options.stores[at], options);
    if (workers > kMostWorkers)
      throw ConfigError(
          stores[at].common.log_prefix + std::to_string(options.stores[at].routes.size()) + " routes with " +
          std::to_string(workers) + " workers in all: each is a thread with a connection to the store, " +
          std::to_string(kMostWorkers) +
          " at most. One route can take many topics (order.*), and an http: address can name them ({topic})");
    all += workers;
  }
  if (all > kMostWorkersOfAllStores)
    throw ConfigError(std::to_string(stores.size()) + " stores with " + std::to_string(all) +
                      " workers in all: each store has a thread and a connection for each worker of its routes, " +
                      std::to_string(kMostWorkersOfAllStores) + " at most. Take fewer workers, or several relays");
}

void warn_about_route_settings(const ServiceOptions& options) {
  std::vector<std::string> seen;
  for (const ServedStore& store : options.stores)
    for (const RouteOptions& route : store.routes) {
      if (std::find(seen.begin(), seen.end(), route.url) != seen.end()) continue;
      seen.push_back(route.url);
      warn_about_risky_url(options.log, route.url);
      const Duration timeout = given_timeout(route.url);
      if (const auto deadline = route.policy.deadline; deadline && *deadline < timeout)
        options.log(LogLevel::warning, "route '" + route.name() + "': its deadline of " + format_duration(*deadline) +
                                           " ends a try before its timeout of " + format_duration(timeout) +
                                           "; leave the deadline out, or lower the timeout");
    }
}

void warn_about_subscriptions(const Session& store, Duration lease) {
  const Duration most = lease * 2 / 3;
  for (const auto& [one, start] : store.common.subscriptions) warn_about_risky_url(store.log(), one.to);
  for (const auto& [one, start] : store.common.subscriptions)
    if (one.deadline > most)
      store.log()(LogLevel::warning, "subscription '" + one.name + "': a batch ends after " + format_duration(most) +
                                         ", two thirds of the lease, before its deadline of " +
                                         format_duration(*one.deadline) + "; say --lease " +
                                         format_duration(3 * *one.deadline) + ", or leave the deadline out");
}

void warn_if_partitions_on_device(const Session& store, const RelayArguments& arguments) {
  if (!arguments.service.partitions || arguments.service.write_once || arguments.drain) return;
  const Url url = store.store_url();
  if (const std::string* profile = url.option("profile");
      profile != nullptr && !detail::find_choice(*profile, "device").empty())
    store.log()(LogLevel::warning,
                "--partitions renews a lease in the store several times per --lease, so this relay writes to the "
                "device while it is idle, despite profile=device; leave --partitions out: relays share a store safely "
                "without it");
}

// The soft limit on open files is 1024 on many systems, and each connection counts against it. A higher one costs the
// relay nothing. It stops short of a huge hard limit, because some programs that `exec:` starts close every number up
// to theirs.
void raise_open_file_limit() {
  constexpr rlim_t kEnough = 65536;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= kEnough) return;
  limit.rlim_cur = std::min(kEnough, limit.rlim_max);
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

/// Connects to a store for work, after creating its tables if that is asked for. Thread-safe.
class StoreConnector {
 public:
  StoreConnector(const Session& store, const RelayArguments& arguments)
      : store_(store),
        flags_(arguments.service),
        create_tables_(arguments.create_tables),
        prepare_(arguments.prepare_store) {}

  std::unique_ptr<IEventRepository> connect() {
    std::unique_lock lock(mutex_);
    if (early_connection_) return std::move(early_connection_);
    if (create_tables_) create_missing_tables(store_, flags_);
    create_tables_ = false;
    if (!prepare_) lock.unlock();
    std::unique_ptr<IEventRepository> connection = store_.open(OpenMode::read_write);
    if (lock.owns_lock()) {
      prepare_(*connection);
      prepare_ = nullptr;
    }
    return connection;
  }
  /// Connects now, so that an error shows at once, and keeps the connection for the next connect().
  void connect_early() { early_connection_ = connect(); }

 private:
  const Session& store_;
  const ServiceOptions& flags_;
  bool create_tables_;
  std::function<void(IEventRepository&)> prepare_;
  std::mutex mutex_;
  std::unique_ptr<IEventRepository> early_connection_;
};

/// Runs the service until it has drained or a signal stops it, and returns the exit status. If a delivery or a store
/// hangs, it ends the process instead, because the service's destructor would wait for them.
int run_until_signal(RelayService& service, const RelayArguments& arguments, const MonitoredService& watched,
                     const Session& session, Observer& observer, Daemon& daemon) {
  RelayMonitoringScope watch{watched, arguments, observer};
  service.open(arguments.drain ? RelayService::Until::drained : RelayService::Until::stopped);
  watch.begin();
  const std::shared_ptr<void> while_running = arguments.while_running ? arguments.while_running(service) : nullptr;
  ServiceReport report;
  try {
    std::optional<DrainProgress> progress;
    if (arguments.drain && DrainProgress::can_be_shown(session, watched.options)) progress.emplace(service, session);
    const auto stop = [&] {
      extend_systemd_stop_timeout(arguments.service.shutdown_deadline);
      if (arguments.on_stop) arguments.on_stop(arguments.service.shutdown_deadline);
      service.stop();
    };
    const auto stop_now = [&] {
      if (arguments.on_stop) arguments.on_stop(Duration{0});
      service.stop_now();
    };
    daemon.run_until_signal([&] { report = service.run(); }, stop, stop_now);
  } catch (const std::exception& error) {
    if (!service.hangs()) throw;
    session.complain(arguments.verb, error.what());
    go_back_if_reload_failed();
    daemon.exit_without_cleanup(dynamic_cast<const ConfigError*>(&error) != nullptr ? kUsage : kFailed);
  }
  watch.end();
  const int status = report_relay(session, arguments, watched.stores, report);
  if (service.hangs()) daemon.exit_without_cleanup(status);
  return status;
}

}  // namespace

ServiceOptions service_options(const RelayArguments& arguments, std::span<const Session> stores,
                               const std::function<Store(const Session&)>& connect) {
  ServiceOptions options = arguments.service;
  options.workers = static_cast<unsigned>(arguments.workers);
  options.retry = RetryPolicy::parse(arguments.retry);
  options.on_stuck = end_programs;  // A run that is stuck is the process's last.
  for (const Session& store : stores) {
    ServedStore served{.store = connect(store), .name = store.common.served_as};
    if (arguments.sources) served.sources = arguments.sources(store);
    if (arguments.has_routes()) {
      served.routes = effective_routes(arguments.to_flags, store);
      served.subscriptions = store.common.subscriptions;
      served.advice = "--retry spreads attempts over a longer time; " + advice_to_retry_dead_events(store);
    }
    options.stores.push_back(std::move(served));
  }
  require_workers_within_limit(stores, options);
  return options;
}

Connectors service_connectors(const RelayArguments& arguments, const TransportRegistry& transports) {
  if (!arguments.has_routes()) return {};
  return connectors_of(transports, allowed_destinations(arguments.allowed_destination_globs));
}

int run_relay(const RelayArguments& arguments, const Session& session) {
#ifndef WAYBILL_WITH_SERVE
  if (!arguments.listen.empty())
    throw ConfigError("--listen: this build has no HTTP server; build with -DWAYBILL_WITH_SERVE=ON");
#endif
  const std::unique_ptr<Observer> observer = session.observer();
  std::vector<Session> stores = store_sessions(session);
  // Advice normally names a [[store]] by its name. To the commands in that advice the name would mean the outbox table,
  // not the table of jobs, so for `work` it has to spell out the URL.
  if (arguments.verb == "work")
    for (Session& store : stores) store.common.listed_as.clear();
  std::shared_ptr<StoreConnector> last;
  ServiceOptions options = service_options(arguments, stores, [&](const Session& store) {
    last = std::make_shared<StoreConnector>(store, arguments);
    return Store{[connector = last] { return connector->connect(); }};
  });
  options.log = session.log();
  options.debug = session.debug_log();
  warn_about_route_settings(options);
  for (const Session& store : stores) {
    warn_about_subscriptions(store, options.lease);
    warn_if_partitions_on_device(store, arguments);
  }
  raise_open_file_limit();
  if (arguments.check_only) {
    check_relay(session, arguments, stores);
    return kDone;
  }
  if (arguments.has_routes()) {
    // A closed pipe or a file-size limit is an outcome of a delivery, not the end of the process.
    std::signal(SIGPIPE, SIG_IGN);
    std::signal(SIGXFSZ, SIG_IGN);
  }
  if (arguments.drain && DrainProgress::can_be_shown(session, options))
    options.log = DrainProgress::log_that_clears_progress(options.log);
  install_telemetry(options, arguments, *observer);
  auto service = std::make_unique<RelayService>(options, service_connectors(arguments, session.transports));
  // A single store is connected to now (`last` is its connector). Of several stores some may be unreachable, so only
  // their settings are validated. Both happen before the Daemon takes over the signals, while Ctrl-C still ends the
  // wait for a database.
  session.common.listed.empty() ? last->connect_early() : validate_relay_settings(arguments, stores);
  Daemon daemon{session.log()};
  const int status = run_until_signal(*service, arguments, {*service, options, stores}, session, *observer, daemon);
  service.reset();
  daemon.reexec_if_reloading();
  return status;
}

}  // namespace waybill::cli
