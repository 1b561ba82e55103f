#include "relay_job.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <numeric>

#include "command_line.hpp"
#include "daemon/daemon.hpp"
#include "daemon/listen_check.hpp"
#include "observer.hpp"
#include "relay_output.hpp"
#include "route_board.hpp"
#include "server/repeater.hpp"
#include "server/service_manager.hpp"
#include "store_file.hpp"
#include "store_setup.hpp"
#include "text.hpp"
#include "verb.hpp"
#include "warnings.hpp"
#include "waybill/owner.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/trial.hpp"

#ifdef WAYBILL_WITH_SERVE
#include "relay_monitor.hpp"
#endif

namespace waybill::cli {
namespace {

RunnerOptions runner_options(const RelayArguments& arguments) {
  RunnerOptions options;
  options.poll = arguments.poll;
  options.shutdown_deadline = arguments.shutdown_deadline;
  options.drain = arguments.drain;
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

/// As long as the workers move. A wait and a delivery take as long as they were allowed to, whatever the manager's
/// limit.
std::unique_ptr<server::Repeater> feed_watchdog(const RelayRunner& runner, const RelayArguments& arguments) {
  const std::optional<Duration> limit = server::watchdog_limit();
  if (!limit) return nullptr;
  return std::make_unique<server::Repeater>(*limit / 3, [&runner, longest = *limit + arguments.poll + arguments.lease] {
    if (runner.since_last_step() < longest) server::tell_service_manager("WATCHDOG=1");
  });
}

/// Else the manager's own time for a stop would cut a longer --shutdown-deadline short.
void ask_for_time_to_stop(Duration shutdown_deadline) {
  constexpr std::chrono::seconds kToSettle{20};
  const std::chrono::microseconds time = shutdown_deadline + kToSettle;
  server::tell_service_manager("EXTEND_TIMEOUT_USEC=" + std::to_string(time.count()));
}

/// A worker has half a dozen files open, ZeroMQ one for whoever connects, and many systems begin with a limit of 1024.
void allow_open_files(const std::vector<unsigned>& workers, const std::vector<RouteArgument>& routes) {
  const auto listens = [](const RouteArgument& route) { return route.url.starts_with("zmq+"); };
  const rlim_t besides = std::any_of(routes.begin(), routes.end(), listens) ? 65536 : 100;
  const rlim_t wanted = besides + 10 * std::accumulate(workers.begin(), workers.end(), rlim_t{0});
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
  limit.rlim_cur = std::min(wanted, limit.rlim_max);
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

std::string revival_advice(const Session& session) {
  return "`" + command_for(session, "retry") + " --status dead` gives dead events a fresh start, unless cancelled";
}

std::string advice_for(const RouteArgument& route, const Session& session) {
  const bool refuses = route.url.starts_with("http") && route.url.find("retry_on=4xx") == std::string::npos;
  return (refuses ? "with retry_on=4xx in the URL refused events are tried again; " : "") +
         ("--retry spreads attempts over a longer time; " + revival_advice(session));
}

/// The rows of an adopted table are also looked for by time.
bool tells_of_all_work(const Session& session) {
  const Url url = session.store_url();
  const std::string* table = url.option("table");
  return url.scheme == "sqlite" && !session.common.table &&
         (table == nullptr || *table == "biz_outbox_event" || *table == "biz_message_event");
}

bool spares_flash(const Url& store) {
  const std::string* profile = store.option("profile");
  return profile != nullptr && *profile == "device";
}

class RelayJob {
 public:
  RelayJob(const RelayArguments& arguments, const Session& session)
      : arguments_(arguments),
        session_(session),
        routes_(chosen_routes(arguments.to, session)),
        retry_(RetryPolicy::parse(arguments.retry)),
        observer_(session.observer()) {
#ifndef WAYBILL_WITH_SERVE
    if (!arguments.listen.empty())
      throw ConfigError("--listen: this build has no HTTP server; build with -DWAYBILL_WITH_SERVE=ON");
#endif
    if (routes_.empty()) throw ConfigError("where to? Say --to URL, such as --to stdout:");
    for (const RouteArgument& route : routes_) {
      warn_of_url(session.log(), route.url);
      gates_.push_back(std::make_shared<Gate>(route.breaker, route.rate));
    }
  }

  [[nodiscard]] int run() const;
  [[nodiscard]] int check() const;

 private:
  [[nodiscard]] int deliver(Daemon& daemon, IEventRepository& store) const;
  [[nodiscard]] RelayRunner::OpenRoutes route_opener(const TransportRegistry& transports,
                                                     RelayRunner::OpenRepository open_store) const;
  [[nodiscard]] std::vector<Route> open_routes(std::size_t only, const TransportRegistry& transports,
                                               OpenContext context) const;
  [[nodiscard]] RunnerOptions runner_options() const;
  [[nodiscard]] ListedRelay listed(const RunnerOptions& options) const;
  [[nodiscard]] bool is_watched() const { return !arguments_.listen.empty() || observer_->wants_metrics(); }
  [[nodiscard]] bool shows_progress() const;
  [[nodiscard]] LogSink log() const;
  [[nodiscard]] RunSummary attend(Daemon& daemon, RelayRunner& runner, const server::Metrics& metrics,
                                  const std::function<ChoreThread::Running()>& begin_chores) const;
  [[nodiscard]] int report(const RunSummary& summary, IEventRepository& store) const;
  void print_json(const RunSummary& summary, std::optional<std::uint64_t> left) const;

  const RelayArguments& arguments_;
  const Session& session_;
  std::vector<RouteArgument> routes_;
  std::vector<std::shared_ptr<Gate>> gates_;  ///< by route, one for all its workers
  RetryPolicy retry_;
  std::unique_ptr<Observer> observer_;
};

RelayRunner::OpenRoutes RelayJob::route_opener(const TransportRegistry& transports,
                                               RelayRunner::OpenRepository open_store) const {
  OpenContext context;
  context.log = log();
  context.debug = session_.debug_log();
  context.open_store = std::move(open_store);
  return [this, &transports, context](std::size_t only) { return open_routes(only, transports, context); };
}

std::vector<Route> RelayJob::open_routes(std::size_t only, const TransportRegistry& transports,
                                         OpenContext context) const {
  std::vector<Route> routes;
  for (const RouteArgument& argument : routes_) {
    if (!context.routes.empty()) context.routes.back().take = false;  // an earlier route takes them
    context.routes.push_back({argument.pattern, true});
    Route route;
    route.pattern = argument.pattern;
    route.name = name_of(argument);
    if (routes.size() == only)
      route.transport = observer_->trace_route(
          route.name, with_debug_log(transports.open(argument.url, context), route.name, context.debug));
    route.retry = argument.retry.value_or(retry_);
    route.gate = gates_[routes.size()];
    route.budget = argument.deadline;
    route.cancel_dead = argument.cancel_dead;
    route.advice = advice_for(argument, session_);
    routes.push_back(std::move(route));
  }
  return routes;
}

RunnerOptions RelayJob::runner_options() const {
  RunnerOptions options = cli::runner_options(arguments_);
  options.workers.clear();
  for (const RouteArgument& route : routes_)
    options.workers.push_back(route.workers.value_or(static_cast<unsigned>(arguments_.workers)));
  const unsigned all = std::accumulate(options.workers.begin(), options.workers.end(), 0U);
  if (all > kMostWorkers)
    throw ConfigError(std::to_string(routes_.size()) + " routes with " + std::to_string(all) +
                      " workers in all: each is a thread with a connection to the store, " +
                      std::to_string(kMostWorkers) +
                      " at most. One route can take many topics (order.*), and an "
                      "http: address can name them ({topic})");
  return options;
}

ListedRelay RelayJob::listed(const RunnerOptions& options) const {
  ListedRelay relay{options.relay.claim.owner, arguments_.lease};
  for (std::size_t at = 0; at < routes_.size(); ++at)
    relay.routes.push_back({name_of(routes_[at]), routes_[at].pattern.to_string(), options.workers[at]});
  return relay;
}

// Not between lines that scroll by.
bool RelayJob::shows_progress() const {
  const auto prints = [](const RouteArgument& route) { return route.url.starts_with("stdout:"); };
  return arguments_.drain && ::isatty(STDERR_FILENO) == 1 && !session_.common.quiet && !session_.common.json &&
         session_.common.log_format != "json" && !session_.debug_log() &&
         (::isatty(STDOUT_FILENO) != 1 || std::none_of(routes_.begin(), routes_.end(), prints));
}

LogSink RelayJob::log() const {
  if (!shows_progress()) return session_.log();
  return [sink = session_.log()](LogLevel level, std::string_view line) {
    DrainProgress::clear();
    sink(level, line);
  };
}

void RelayJob::print_json(const RunSummary& summary, std::optional<std::uint64_t> left) const {
  const StepResult& total = summary.total;
  const nlohmann::ordered_json object{{"claimed", total.claimed},
                                      {"delivered", total.delivered},
                                      {"failed", total.retried + total.rejected},
                                      {"released", total.released},
                                      {"dead", total.dead},
                                      {"fenced", total.fenced},
                                      {"recovered", total.recovered},
                                      {"left", left ? nlohmann::ordered_json(*left) : nullptr},
                                      {"destination_down", summary.breaker_open},
                                      {"finished", summary.finished},
                                      {"store_error", summary.store_error}};
  std::fprintf(stderr, "%s\n", object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace).c_str());
}

/// nullopt: the store is away, which takes nothing from what was done.
std::optional<std::uint64_t> left_in(IEventRepository& store) {
  try {
    return store.backlog().depth();
  } catch (const StorageError&) {
    return std::nullopt;
  }
}

int RelayJob::report(const RunSummary& summary, IEventRepository& store) const {
  const StepResult& total = summary.total;
  const std::optional<std::uint64_t> left = left_in(store);
  // With --json the summary says it, and programs read that from where the log goes.
  if (total.dead > 0 && !session_.common.json)
    session_.log()(LogLevel::warning, counted(total.dead, "event") + " died; " + revival_advice(session_));
  if (session_.common.json)
    print_json(summary, left);
  else
    session_.tell("delivered " + std::to_string(total.delivered) + ", failed " +
                  std::to_string(total.retried + total.rejected) + ", dead " + std::to_string(total.dead) + ", left " +
                  (left ? std::to_string(*left) : "unknown: the store is away"));
  std::string problem;
  if (!summary.finished.empty())
    problem = summary.finished + "; what was not delivered is kept";
  else if (!summary.store_error.empty())
    problem = summary.store_error;
  else if (summary.breaker_open)
    problem = "ended with a destination down; what was not delivered is kept";
  if (problem.empty()) return arguments_.fail_on_dead && total.dead > 0 ? kNotAccepted : kDone;
  session_.complain(arguments_.verb, problem);
  return kFailed;
}

// The same runner is opened as for a run, so that whatever a start refuses is refused here. Its workers get a store in
// memory: beside a running relay the database may have no room for all their connections.
int RelayJob::check() const {
  ListenCheck places{arguments_.verb, session_.log()};
  if (!arguments_.listen.empty()) places.address(server::ListenAddress::parse(arguments_.listen));
  TransportRegistry transports{"transport"};
  register_trial_transports(transports, [&](const std::string& endpoint) { places.zmq_endpoint(endpoint); });
  for (const RouteArgument& route : routes_) transports.check(route.url);
  const RunnerOptions options = runner_options();
  const RelayRunner::OpenRepository stand_in = [this] { return session_.stores.open("memory:"); };
  const RelayRunner::OpenRepository to_read = [this] { return session_.open(OpenMode::read_only); };
  check_upkeep(arguments_.upkeep, session_);
  const bool has_tables = check_store(session_, arguments_.create_tables);
  allow_open_files(options.workers, routes_);
  NoTelemetry none;
  RelayRunner{stand_in, route_opener(transports, has_tables ? to_read : stand_in), options, none}.open();
  session_.tell("options and routes are sound");
  return kDone;
}

int RelayJob::run() const {
  // A closed pipe or a file-size limit is an outcome of a delivery, not the end of the process.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  if (arguments_.create_tables) create_missing_tables(session_);
  auto store = session_.open(OpenMode::read_write);  // while Ctrl-C still ends the wait for a database
  Daemon daemon{session_.log()};
  const int status = deliver(daemon, *store);
  store.reset();
  daemon.go_on();
  return status;
}

int RelayJob::deliver(Daemon& daemon, IEventRepository& store) const {
  RunnerOptions options = runner_options();
  allow_open_files(options.workers, routes_);
  const Url url = session_.store_url();
  const std::vector<RouteState> routes = states_of(routes_);
  server::Metrics metrics;
  NoTelemetry none;
  RouteTally tally{routes, is_watched() ? static_cast<ITelemetry&>(metrics) : none};
  Steering steering{routes, gates_, log()};
  RosterEntry entry{listed(options), store_file(url).path};
  RouteBoard board{{routes, gates_, steering, tally, entry, spares_flash(url), arguments_.drain}, log()};
  std::optional<DrainProgress> progress;
  if (shows_progress()) progress.emplace();
  ChoreThread chores;
  options.trust_wakeups = tells_of_all_work(session_);
  options.steer = [&](IEventRepository& own) { return steering.follow(own); };
  options.on_activity = [&] { chores.stir(); };
  const auto open_store = [this] { return session_.open(OpenMode::read_write); };
  RelayRunner runner([this, open_store] { return observer_->trace_store(open_store()); },
                     route_opener(session_.transports, open_store), options, tally, log());
  const RunSummary summary = attend(daemon, runner, metrics, [&] {
    board.open(store);  // a relay that can't begin leaves no note
    return chores.start([&](bool stirred) {
      const std::optional<Duration> wait = board.look(store, stirred);
      return progress ? sooner(wait, progress->show(runner.total(), store)) : wait;
    });
  });
  board.close(store);
  if (progress) DrainProgress::clear();
  const int status = report(summary, store);
  if (summary.stuck) daemon.abandon(status);
  return status;
}

RunSummary RelayJob::attend(Daemon& daemon, RelayRunner& runner, const server::Metrics& metrics,
                            const std::function<ChoreThread::Running()>& begin_chores) const {
  Observer::WriteMetrics write_metrics;
#ifdef WAYBILL_WITH_SERVE
  std::optional<RelayMonitor> monitor;
  if (is_watched()) monitor.emplace(session_, arguments_.listen, routes_, gates_, metrics, runner);
  write_metrics = [&](server::MetricsPage& page) { monitor->write(page); };
#else
  write_metrics = [&](server::MetricsPage& page) { metrics.write(page); };
#endif
  runner.open();
  BackgroundUpkeep upkeep{arguments_.upkeep, session_, arguments_.drain};
  const ChoreThread::Running chores = begin_chores();
  const auto exporting = observer_->start(write_metrics);
  const std::unique_ptr<server::Repeater> watchdog = feed_watchdog(runner, arguments_);
  const auto stop = [&] {
    upkeep.stop();
    ask_for_time_to_stop(arguments_.shutdown_deadline);
    runner.stop();
  };
  RunSummary summary;
  daemon.attend(
      [&] {
        summary = runner.run();
        upkeep.drained();
      },
      stop, [&] { runner.stop_now(); });
  return summary;
}

}  // namespace

int run_relay(const RelayArguments& arguments, const Session& session) {
  const RelayJob job{arguments, session};
  return arguments.check ? job.check() : job.run();
}

}  // namespace waybill::cli
