// The verbs `waybill relay` and `waybill work`. This file declares their options; relay/relay_job.cpp runs them.
//
// `work` is a relay with one `exec:` route, on a table of jobs. In the session, `common.listed` has the configuration's
// [[store]] sections, and `common.sources` has the sources that belong to none of them.

#include <CLI/CLI.hpp>

#include "config/arguments.hpp"
#include "config/route_arguments.hpp"
#include "config/source_list.hpp"
#include "config/store_list.hpp"
#include "config/warnings.hpp"
#include "features/subscriptions/allowed_destinations.hpp"
#include "handlers/child_relay.hpp"
#include "relay/relay_job.hpp"
#include "session.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRelayExamples =
    R"(--to PATTERN=URL delivers events whose topic matches ('order.*', with * and ?), or whose channel and topic match
('MQ:order.*', 'HTTP:*'); the first match wins. --to URL takes the events that match no pattern. Events without a route
stay in the store.

A [[route]] section of --config defines a route as --to does. It can also set the route's workers, rate limit, retry
policy, time limit for a delivery, circuit breaker, and what becomes of its dead events. Every route has workers of its
own, so a destination that is down or hangs delays no other route.

[[store]] sections of --config, each with a name, a url and maybe [[store.route]]s, make one relay deliver from all of
them; a store that is unreachable is tried again and holds up no other store. --store NAME takes just one.

The relay also delivers to the [[subscription]] sections of --config, and to those of the store's subscriptions that
--allow-destination allows. The route `--to subscriptions:` is for events that go only to subscriptions; a relay that
has subscriptions and no route uses that route by default.

--from URL reads events from a database's log or a broker into this relay's store. With `--store memory:`, no event is
written to disk, and the saved position in the log moves past an event only after its delivery.

A store's rules (`waybill rules`) replace the defaults above. A flag that you give overrides a rule, except the rules
for order and retention (archive-after, purge-after), which hold whatever the flags say.

--retry POLICY is a list of delays, the last one repeats (1m,5m,30m,2h), or exponential:BASE,FACTOR,CAP
(exponential:1s,2,1h); either may end in ;jitter=0.2, which lengthens each delay by a random 0 to 20% (default: 0 to
10%), and in ;attempts=10, for the events that set no max_retry_count (default: 40).

Signals: SIGINT and SIGTERM stop claiming, let deliveries end within --shutdown-deadline and release the other claimed
events without counting an attempt; programs that an `exec:` destination still runs are ended. A second Ctrl-C releases
the events under way at once; they will be delivered again. If the file of --config has changed, SIGHUP stops the relay
as SIGTERM does and restarts it with the new file. If that file fails --check, or the restart fails, the relay keeps its
old settings. With --json the summary is one JSON object on standard error: standard output may carry events.

Exit status: 0 stopped by a signal, or drained; 1 a destination or one of its addresses was down at the end of a
--drain, or is gone for good, like a closed pipe; 2 a --drain would take events that a running relay sends elsewhere;
3 an event died during a --drain. Whatever was not delivered is kept, also when a delivery did not end in time.

Examples:
  waybill relay --store sqlite:events.db --to stdout:
  waybill relay --store sqlite:events.db --to stdout: --drain > out.ndjson
  waybill relay --store sqlite:events.db --to 'order.*=stdout:?format=payload' --retry exponential:1s,2,1h
  waybill relay --config waybill.toml
  waybill relay --from 'postgres://app@localhost/shop?table=debezium' --store memory: --to stdout:)";

constexpr const char* kWorkExamples =
    R"(Runs PROGRAM once for each job, which is an event in the table biz_message_event. The store's URL or [table] in
--config can name another table. PROGRAM gets the event as one line of JSON on its standard input, and WAYBILL_EVENT_NO,
WAYBILL_EVENT_TYPE, WAYBILL_AGGREGATE_TYPE, WAYBILL_AGGREGATE_ID and WAYBILL_ATTEMPT in its environment. PROGRAM is
split at blanks; there is no shell.

The program's exit status: 0 done; 75, a signal or the time limit: tried again; any other as --other says. After a
failure, the last 600 bytes of its standard output and standard error together are kept as the reason.

Examples:
  waybill work --store sqlite:jobs.db --exec ./handle-order
  waybill work --store mysql://app@db.example/shop --exec 'python3 handler.py' --timeout 1m --other reject --workers 4
  waybill work --store sqlite:jobs.db --exec 'grep -q cents' --format payload --drain)";

struct WorkArguments {
  RelayArguments relay;
  std::string program;
  Duration timeout{std::chrono::seconds{30}};
  std::string on_other_exit_status{"retry"};
  std::string format{"cloudevents"};
  std::string env;
};

struct SourceArguments {
  std::vector<std::string> urls;
  bool uses_config_sources{false};
  const CLI::Option* config_sources_flag{nullptr};  ///< The flag that sets `uses_config_sources`.
};

bool has_sources(const CommonOptions& common) {
  return !common.sources.empty() || std::any_of(common.listed.begin(), common.listed.end(),
                                                [](const ListedStore& store) { return !store.sources.empty(); });
}

/// Removes the configuration file's sources from the session after --sources=false. Without the flag, it removes those
/// that stand outside the [[store]] sections of a file that has some, since they name no store to fill.
void filter_config_sources(const SourceArguments& given, Session& session) {
  CommonOptions& common = session.common;
  if (given.uses_config_sources) return;
  if (given.config_sources_flag->count() > 0) {
    common.sources.clear();
    for (ListedStore& store : common.listed) store.sources.clear();
  } else if (!common.listed.empty() && !std::exchange(common.sources, {}).empty()) {
    session.log()(LogLevel::warning, "this relay does not read the [[source]] sections of '" + common.config +
                                         "', which belong to no [[store]]; write them as [[store.source]]");
  }
}

/// Adds the URLs of --from to the session's sources, and arranges for the relay to run all of them.
void add_sources(const SourceArguments& given, RelayArguments& arguments, Session& session) {
  CommonOptions& common = session.common;
  for (const std::string& url : given.urls) common.sources.push_back({url});
  for (const ConfiguredSource& source : common.sources) warn_about_risky_url(session.log(), source.url);
  // A source that belongs to no [[store]] needs a single store, and store_url() throws if there are several.
  if (!common.sources.empty()) (void)session.store_url();
  if (!has_sources(common)) throw ConfigError("--sources: there is no [[source]] section in --config");
  // A source and the workers must share their store, but each connection to a `memory:` without a name would get a
  // database of its own.
  const auto name_memory = [](std::string& url, const std::string& name) {
    if (url == "memory:" || url.starts_with("memory:?")) url.insert(url.find(':') + 1, name);
  };
  name_memory(common.store, "relay");
  for (ListedStore& store : common.listed) name_memory(store.url, store.name);
  arguments.sources = [](const Session& store) { return sources_to_run(store, {}); };
}

/// The exec: URL of the program.
std::string exec_url(const WorkArguments& arguments) {
  if (arguments.program.empty())
    throw ConfigError("no program is given; name it with --exec, as in --exec ./handle-order");
  Url url;
  url.scheme = "exec";
  url.path = arguments.program;
  url.query = {{"timeout", format_duration(arguments.timeout)},
               {"other", arguments.on_other_exit_status},
               {"format", arguments.format}};
  if (!arguments.env.empty()) url.query.emplace_back("env", arguments.env);
  return url.to_string();
}

/// Returns the store's URL with the default table of jobs, unless the URL or a [table] section (`has_table`) names one.
std::string with_default_job_table(Url url, bool has_table) {
  if (url.option("table") == nullptr && url.option("layout") == nullptr && !has_table)
    url.query.emplace_back("table", "biz_message_event");
  return url.to_string();
}

/// Points the session at the table of jobs for `work`. Drops the stores' own routes and the subscriptions of the
/// configuration file, because those are meant for `relay`.
void switch_to_job_table(Session& session) {
  CommonOptions& common = session.common;
  common.has_own_routes = false;
  common.subscriptions.clear();
  if (common.listed.empty()) common.store = with_default_job_table(session.store_url(), common.table.has_value());
  for (ListedStore& store : common.listed) {
    store.url = with_default_job_table(Url::parse(store.url), store.table || common.table);
    store.routes.clear();
  }
}

/// A flag that is absent leaves its setting to the store's rules, whatever default the help shows.
void note_given_flags(const CLI::App& app, RelayArguments& arguments) {
  ServiceOptions& service = arguments.service;
  service.named = rules_set_by_flags(app);
  if (app.count("--order") > 0) service.ordering = arguments.order == "none" ? Ordering::none : Ordering::aggregate;
  if (app.count("--dead-head") > 0)
    service.dead_head = arguments.dead_head == "skip" ? DeadHead::skip : DeadHead::block;
}

void add_delivery_options(CLI::App& app, RelayArguments& arguments) {
  add_count(app, "--batch", arguments.service.batch,
            "the most events that a worker holds at a time; without the flag that grows to 1000 for a fast destination",
            {1, 10000});
  add_count(app, "--workers", arguments.workers, "threads that claim and deliver, for each route", {1, kMostWorkers});
  app.add_flag("--overlap", arguments.service.overlap,
               "hold two batches, so that a fast destination gets the next while the last is recorded; a crash then "
               "repeats up to two batches");
  app.add_flag("--partitions", arguments.service.partitions,
               "relays that have this flag and the same routes each deliver a separate share of the aggregates");
  app.add_flag("--write-once", arguments.service.write_once,
               "deliver new events without claiming them, so that an event's row is updated once, after the delivery, "
               "instead of before and after; the default in a new store, which --write-once=false declines");
  add_allow_destination(
      app, arguments.allowed_destination_globs,
      "deliver the store's subscriptions whose URL matches this pattern, such as 'https://*'; without the flag, "
      "this relay delivers none of them");
  app.add_flag("--check", arguments.check_only,
               "test the store, the ports to listen on, the URLs and the password, key and template files that they "
               "name, then exit; contacts no destination or broker, and changes no data");
  app.add_flag("--create-tables", arguments.create_tables, kCreateTablesHelp);
  app.add_flag("--drain", arguments.drain,
               "deliver the events that are due, then exit; do not wait for later retries or scheduled events");
  add_choice(app, "--order", arguments.order, "ORDER", "none|aggregate",
             "none, or aggregate: deliver the events of each aggregate in order");
  add_choice(app, "--dead-head", arguments.dead_head, "RULE", "block|skip",
             "block (later events of the aggregate wait behind a dead event) or skip (they pass it)");
  app.add_option(
         "--retry", arguments.retry,
         "the delays before the second, third and later attempts at an event that fails; the last delay repeats")
      ->type_name("POLICY")
      ->capture_default_str();
  add_list(app, "--cancel-dead", arguments.service.cancel_dead, "dead events of these types are cancelled")
      ->type_name("GLOB");
  add_list(app, "--critical", arguments.service.critical,
           "never cancel events of these types, whatever --cancel-dead and --max-age say")
      ->type_name("GLOB");
  const auto add_route_default = [&app](const char* flag, std::optional<Duration>& value, const char* help) {
    const auto set = [flag, &value](const std::string& text) {
      try {
        value = parse_policy_duration(text);
      } catch (const ConfigError& error) {
        throw CLI::ValidationError(flag, error.what());
      }
    };
    app.add_option_function<std::string>(flag, set, help)->type_name("DURATION");
  };
  add_route_default("--max-age", arguments.service.max_age,
                    "cancel an event that is older than this instead of delivering it, on routes without a max_age of "
                    "their own; not for subscriptions; default: never");
  add_route_default("--every", arguments.service.every,
                    "when all that is due has been sent, rest for this long, on routes without an `every` of their "
                    "own; not for subscriptions; default: send each event at once");
}

void add_timing_options(CLI::App& app, RelayArguments& arguments) {
  constexpr std::chrono::milliseconds kMillisecond{1};
  constexpr std::chrono::hours kHour{1};
  add_duration(app, "--lease", arguments.service.lease,
               "how long a claim holds; after that time, another relay may claim a crashed relay's events",
               {10 * kMillisecond, 24 * kHour});
  add_duration(app, "--poll", arguments.service.poll,
               "the longest wait between two claims; new events are found sooner. An idle relay on SQLite waits five "
               "times as long",
               {kMillisecond, kHour});
  add_duration(app, "--recovery", arguments.service.recovery,
               "how often to look for events whose lease has run out, such as a crashed relay's, to deliver them again",
               {Duration{0}, kHour});
  add_duration(app, "--shutdown-deadline", arguments.service.shutdown_deadline,
               "how long deliveries under way may take once the relay is told to stop", {Duration{0}, kHour});
  add_maintenance_options(app, arguments.service.maintenance);
  app.add_option("--listen", arguments.listen, kListenHelp)->type_name("ADDRESS");
  app.add_option("--listen-tokens", arguments.listen_tokens_file,
                 "tokens for the dashboard of --listen, as for `serve --tokens`; needed for access from other machines")
      ->type_name("FILE");
  app.add_option("--owner", arguments.service.owner,
                 "the name under which this relay claims events, as `who` shows it; default: host:pid:random")
      ->type_name("NAME");
}

}  // namespace

Action define_relay(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<RelayArguments>();
  add_list(app, "--to", arguments->to_flags, "where events go; repeat for more routes")->type_name("[PATTERN=]URL");
  const auto sources = std::make_shared<SourceArguments>();
  ignore_global_settings(
      *add_list(app, "--from", sources->urls, "also take events in from this source, as `consume` does")
           ->type_name("URL"));
  CLI::Option* flag = app.add_flag("--sources", sources->uses_config_sources,
                                   "take events in from the [[source]] sections of --config, which is the default; "
                                   "--sources=false leaves them to `waybill consume`");
  ignore_global_settings(*flag);
  sources->config_sources_flag = flag;
#ifdef WAYBILL_WITH_HANDLERS
  ignore_global_settings(
      *app.add_flag("--handlers")
           ->description("deliver to functions of the program that has started this relay; Waybill's "
                         "packages for Java, Python, Node.js and Go pass this flag themselves"));
#endif
  add_delivery_options(app, *arguments);
  add_timing_options(app, *arguments);
  session.add_preset_option(app);
  session.add_otlp_option(app);
  app.footer(kRelayExamples);
  return [arguments, sources, &app, &session] {
    note_given_flags(app, *arguments);
    const auto run = [&] {
      filter_config_sources(*sources, session);
      if (sources->uses_config_sources || !sources->urls.empty() || has_sources(session.common))
        add_sources(*sources, *arguments, session);
      return run_relay(*arguments, session);
    };
#ifdef WAYBILL_WITH_HANDLERS
    if (app.count("--handlers") > 0) return run_as_child_of_service(*arguments, session, run);
#endif
    return run();
  };
}

Action define_work(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<WorkArguments>();
  app.add_option("--exec", arguments->program, "the program that handles a job")->type_name("PROGRAM");
  add_duration(app, "--timeout", arguments->timeout,
               "time limit for one run; then the program and its children are killed",
               {std::chrono::milliseconds{1}, std::chrono::hours{24}});
  add_choice(app, "--other", arguments->on_other_exit_status, "RULE", "retry|reject",
             "after an exit status other than 0 (done) and 75 (always retried): retry, or reject for good");
  add_choice(app, "--format", arguments->format, "FORMAT", "cloudevents|event|payload",
             "the format of the program's standard input: cloudevents, event or payload");
  app.add_option("--env", arguments->env,
                 "the environment variables that the program inherits: names such as PATH,LC_*, none, or all; by "
                 "default all but Waybill's own secrets")
      ->type_name("NAMES");
  add_delivery_options(app, arguments->relay);
  add_timing_options(app, arguments->relay);
  session.add_preset_option(app);
  session.add_otlp_option(app);
  app.footer(kWorkExamples);
  return [arguments, &app, &session] {
    note_given_flags(app, arguments->relay);
    arguments->relay.verb = "work";
    arguments->relay.to_flags = {exec_url(*arguments)};
    switch_to_job_table(session);
    return run_relay(arguments->relay, session);
  };
}

}  // namespace waybill::cli
