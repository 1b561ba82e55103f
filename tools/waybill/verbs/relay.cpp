// `waybill relay`: delivers.

#include <sys/resource.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <numeric>
#include <random>

#include "arguments.hpp"
#include "relay_monitor.hpp"
#include "reload.hpp"
#include "route_board.hpp"
#include "server/service_manager.hpp"
#include "session.hpp"
#include "text.hpp"
#include "verb.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRelayExamples =
    R"(--to PATTERN=URL delivers events whose topic matches ('order.*', with * and ?), or whose channel and topic match
('MQ:order.*', 'HTTP:*'); the first match wins. --to URL takes all others. Events without a route stay in the store.

[[route]] sections of --config say the same as --to and, for each destination, its workers, rate, retry policy,
deadline, breaker and on_dead. Every route has workers of its own: one that is down or hangs holds back no other.

--retry POLICY is a list of delays, the last one repeats (1m,5m,30m,2h), or exponential:BASE,FACTOR,CAP
(exponential:1s,2,1h); either may end in ;jitter=0.2.

Signals: SIGINT and SIGTERM stop claiming, let deliveries end within --shutdown-deadline and give back the rest; no
attempt is counted. SIGHUP does the same when the file of --config has changed, and then goes on as it says.
With --json the summary is one JSON object on standard error: standard output may carry events.

Exit status: 0 stopped by a signal, or drained; 1 a destination or one of its endpoints was down at the end of a
--drain, or is gone for good (its reader ended, say); 3 with --fail-on-dead: events died. Whatever was not delivered is
kept, also when a delivery did not end in time.

Examples:
  waybill relay --store sqlite:events.db --to stdout:
  waybill relay --store sqlite:events.db --to stdout: --order aggregate --drain > out.ndjson
  waybill relay --store sqlite:events.db --to 'order.*=stdout:?format=payload' --retry exponential:1s,2,1h
  waybill relay --config waybill.toml)";

constexpr const char* kWorkExamples =
    R"(Runs PROGRAM once for each message of biz_message_event (or of the table that the store's URL or [table] in
--config names), with the event as one line of JSON on its standard input and WAYBILL_EVENT_NO, WAYBILL_EVENT_TYPE,
WAYBILL_AGGREGATE_TYPE, WAYBILL_AGGREGATE_ID and WAYBILL_ATTEMPT in its environment. PROGRAM is split at blanks; there
is no shell.

The program's exit status: 0 done; 75, a signal or the time limit: tried again; any other as --other says. The end of
what it wrote is kept as the reason.

Examples:
  waybill work --store sqlite:jobs.db --exec ./handle-order
  waybill work --store mysql://app@db.example/shop --exec 'python3 handler.py' --timeout 1m --other reject --workers 4
  waybill work --store sqlite:jobs.db --exec 'grep -q cents' --format payload --drain)";

struct RelayArguments {
  std::string verb{"relay"};
  std::vector<std::string> to;
  std::size_t batch{100};
  std::size_t workers{1};
  Duration lease{std::chrono::seconds{30}};
  Duration poll{std::chrono::seconds{1}};
  Duration recovery{std::chrono::seconds{1}};
  Duration shutdown_deadline{std::chrono::seconds{10}};
  std::string order{"none"};
  std::string dead_head{"block"};
  std::string retry{RetryPolicy{}.to_string()};
  std::string owner;
  std::string listen;
  std::vector<std::string> cancel_dead;
  std::vector<std::string> critical;
  bool drain{false};
  bool fail_on_dead{false};
  bool check{false};
};

/// `host:pid:random`: a restarted relay is another owner, even with the same pid.
std::string default_owner() {
  std::array<char, 65> host{};
  if (::gethostname(host.data(), host.size() - 1) != 0) host[0] = '?';
  std::array<char, 9> random{};
  std::snprintf(random.data(), random.size(), "%08x", std::random_device{}());
  return std::string{host.data()} + ":" + std::to_string(::getpid()) + ":" + random.data();
}

RunnerOptions runner_options(const RelayArguments& arguments) {
  RunnerOptions options;
  options.poll = arguments.poll;
  options.shutdown_deadline = arguments.shutdown_deadline;
  options.drain = arguments.drain;
  RelayOptions& relay = options.relay;
  relay.claim.owner = arguments.owner.empty() ? default_owner() : arguments.owner;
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

/// As long as the workers move.
std::unique_ptr<server::Repeater> feed_watchdog(const RelayRunner& runner) {
  const std::optional<Duration> limit = server::watchdog_limit();
  if (!limit) return nullptr;
  return std::make_unique<server::Repeater>(*limit / 3, [&runner, limit = *limit] {
    if (runner.since_last_step() < limit) server::tell_service_manager("WATCHDOG=1");
  });
}

/// A worker has half a dozen files open, and many systems begin with a limit of 1024.
void allow_open_files(const std::vector<unsigned>& workers) {
  const rlim_t wanted = 100 + 10 * std::accumulate(workers.begin(), workers.end(), rlim_t{0});
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
  limit.rlim_cur = std::min(wanted, limit.rlim_max);
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

std::string revival_advice(const Session& session) {
  std::string store;
  for (const char c : session.store_name()) store += c == '\'' ? "'\\''" : std::string(1, c);
  return "`waybill retry --store '" + store + "' --status dead` gives dead events a fresh start, unless cancelled";
}

std::string advice_for(const RouteArgument& route, const Session& session) {
  const bool refuses = route.url.starts_with("http") && route.url.find("retry_on=4xx") == std::string::npos;
  return (refuses ? "with retry_on=4xx in the URL refused events are tried again; " : "") +
         ("--retry spreads attempts over a longer time; " + revival_advice(session));
}

class RelayJob {
 public:
  RelayJob(const RelayArguments& arguments, const Session& session)
      : arguments_(arguments),
        session_(session),
        routes_(chosen_routes(arguments.to, session)),
        retry_(RetryPolicy::parse(arguments.retry)) {
    if (routes_.empty()) throw ConfigError("where to? Say --to URL, such as --to stdout:");
    for (const RouteArgument& route : routes_) gates_.push_back(std::make_shared<Gate>(route.breaker, route.rate));
  }

  int run();

 private:
  int check() const;
  int run_once(Reload& reload);
  [[nodiscard]] std::vector<Route> open_routes(std::size_t only) const;
  [[nodiscard]] RunnerOptions runner_options() const;
  [[nodiscard]] int report(const RunSummary& summary, IEventRepository& store) const;
  void print_json(const RunSummary& summary, std::optional<std::uint64_t> left) const;

  const RelayArguments& arguments_;
  const Session& session_;
  std::vector<RouteArgument> routes_;
  std::vector<std::shared_ptr<Gate>> gates_;  ///< by route, one for all its workers
  RetryPolicy retry_;
};

std::vector<Route> RelayJob::open_routes(std::size_t only) const {
  OpenContext context;
  context.log = session_.log();
  context.open_store = [this] { return session_.open(OpenMode::read_write); };  // it may make the replay's index
  std::vector<Route> routes;
  for (const RouteArgument& argument : routes_) {
    if (!context.routes.empty()) context.routes.back().take = false;  // an earlier route takes them
    context.routes.push_back({argument.pattern, true});
    Route route;
    route.pattern = argument.pattern;
    route.name = name_of(argument);
    if (routes.size() == only) route.transport = session_.transports.open(argument.url, context);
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

int RelayJob::check() const {
  session_.stores.check(session_.store_url().to_string());
  for (const RouteArgument& route : routes_) session_.transports.check(route.url);
  (void)runner_options();
  session_.tell("options and routes are sound");
  return kDone;
}

int RelayJob::run() {
  if (arguments_.check) return check();
  Reload reload{session_};
  const int status = run_once(reload);
  reload.go_on();
  return status;
}

int RelayJob::run_once(Reload& reload) {
  // A closed pipe or a file-size limit is an outcome of a delivery, not the end of the process.
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGXFSZ, SIG_IGN);
  server::Metrics metrics;
  NoTelemetry none;
  const auto store = session_.open(OpenMode::read_write);
  const RunnerOptions options = runner_options();
  allow_open_files(options.workers);
  RelayRunner runner{[this] { return session_.open(OpenMode::read_write); },
                     [this](std::size_t only) { return open_routes(only); }, options,
                     arguments_.listen.empty() ? static_cast<ITelemetry&>(none) : metrics, session_.log()};
  const StopOnSignals signals{[&](int signal) {
                                if (reload.ends_run(signal)) runner.stop();
                              },
                              {SIGHUP}};
  std::optional<RelayMonitor> monitor;
  if (!arguments_.listen.empty()) monitor.emplace(session_, arguments_.listen, routes_, gates_, metrics, runner);
  RunSummary summary;
  {
    runner.open();  // a relay that can't begin leaves no note
    RouteBoard board{session_, routes_, gates_};
    const std::unique_ptr<server::Repeater> watchdog = feed_watchdog(runner);
    server::tell_service_manager("READY=1");
    summary = runner.run();
    board.close();
  }
  const int status = report(summary, *store);
  if (summary.stuck) std::quick_exit(status);  // the runner would wait for the delivery that does not end
  return status;
}

struct WorkArguments {
  RelayArguments relay;
  std::string program;
  Duration timeout{std::chrono::seconds{30}};
  std::string other{"retry"};
  std::string format{"cloudevents"};
};

/// The exec: URL of the program.
std::string exec_url(const WorkArguments& arguments) {
  if (arguments.program.empty()) throw ConfigError("which program? Say --exec PROGRAM, such as --exec ./handle-order");
  Url url;
  url.scheme = "exec";
  url.path = arguments.program;
  url.query = {
      {"timeout", format_duration(arguments.timeout)}, {"other", arguments.other}, {"format", arguments.format}};
  return url.to_string();
}

/// Messages are the table to work on unless another is named.
std::string with_message_table(const Session& session) {
  Url url = session.store_url();
  if (url.option("table") == nullptr && !session.common.table) url.query.emplace_back("table", "biz_message_event");
  return url.to_string();
}

void add_delivery_options(CLI::App& app, RelayArguments& arguments) {
  add_count(app, "--batch", arguments.batch, "events claimed at a time", {1, 10000});
  add_count(app, "--workers", arguments.workers, "threads that claim and deliver, for each route", {1, kMostWorkers});
  app.add_flag("--check", arguments.check, "only say whether options and routes are sound");
  app.add_flag("--drain", arguments.drain, "end when nothing is left to do now");
  app.add_flag("--fail-on-dead", arguments.fail_on_dead, "end with status 3 when events died in this run");
  app.add_option("--order", arguments.order, "none, or aggregate: the events of an aggregate in the order they came")
      ->type_name("ORDER")
      ->check(CLI::IsMember({"none", "aggregate"}))
      ->capture_default_str();
  app.add_option("--dead-head", arguments.dead_head,
                 "with --order aggregate, a dead event: block those behind it, or skip")
      ->type_name("RULE")
      ->check(CLI::IsMember({"block", "skip"}))
      ->capture_default_str();
  app.add_option("--retry", arguments.retry, "when to try again")->type_name("POLICY")->capture_default_str();
  add_list(app, "--cancel-dead", arguments.cancel_dead, "dead events of these types are cancelled")->type_name("GLOB");
  add_list(app, "--critical", arguments.critical, "never those of these types, whatever --cancel-dead says")
      ->type_name("GLOB");
}

void add_timing_options(CLI::App& app, RelayArguments& arguments) {
  constexpr std::chrono::milliseconds kMillisecond{1};
  constexpr std::chrono::hours kHour{1};
  add_duration(app, "--lease", arguments.lease, "how long a claim holds; a crashed relay's events move again after it",
               {10 * kMillisecond, 24 * kHour});
  add_duration(app, "--poll", arguments.poll, "longest wait between two looks", {kMillisecond, kHour});
  add_duration(app, "--recovery", arguments.recovery, "how often leases of crashed relays are looked for",
               {Duration{0}, kHour});
  add_duration(app, "--shutdown-deadline", arguments.shutdown_deadline, "for deliveries under way when told to stop",
               {Duration{0}, kHour});
  app.add_option("--listen", arguments.listen,
                 "serve /metrics, /livez and /readyz there: a port of 127.0.0.1, or HOST:PORT")
      ->type_name("ADDRESS");
  app.add_option("--owner", arguments.owner, "this relay's name in the lease; default host:pid:random")
      ->type_name("NAME");
}

}  // namespace

Action define_relay(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<RelayArguments>();
  add_list(app, "--to", arguments->to, "where events go; repeat for more routes")->type_name("[PATTERN=]URL");
  add_delivery_options(app, *arguments);
  add_timing_options(app, *arguments);
  app.footer(kRelayExamples);
  return [arguments, &session] { return RelayJob{*arguments, session}.run(); };
}

Action define_work(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<WorkArguments>();
  app.add_option("--exec", arguments->program, "the program that handles a message")->type_name("PROGRAM");
  add_duration(app, "--timeout", arguments->timeout, "of one run; then it and its children are killed",
               {std::chrono::milliseconds{1}, std::chrono::hours{24}});
  app.add_option("--other", arguments->other, "an exit status beside 0 and 75: retry, or reject for good")
      ->type_name("RULE")
      ->check(CLI::IsMember({"retry", "reject"}))
      ->capture_default_str();
  app.add_option("--format", arguments->format, "of the line on its standard input: cloudevents, event or payload")
      ->type_name("FORMAT")
      ->check(CLI::IsMember({"cloudevents", "event", "payload"}))
      ->capture_default_str();
  add_delivery_options(app, arguments->relay);
  add_timing_options(app, arguments->relay);
  app.footer(kWorkExamples);
  return [arguments, &session] {
    arguments->relay.verb = "work";
    arguments->relay.to = {exec_url(*arguments)};
    session.common.store = with_message_table(session);
    return RelayJob{arguments->relay, session}.run();
  };
}

}  // namespace waybill::cli
