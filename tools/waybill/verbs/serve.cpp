// `waybill serve`: the API, ingest and metrics of one store over HTTP.

#include <CLI/CLI.hpp>

#include "api/service.hpp"
#include "config/arguments.hpp"
#include "config/route_arguments.hpp"
#include "config/source_list.hpp"
#include "config/warnings.hpp"
#include "core/internal/background_maintenance.hpp"
#include "core/internal/ordered_append.hpp"
#include "core/internal/route_history.hpp"
#include "core/internal/saved_routes.hpp"
#include "daemon/daemon.hpp"
#include "daemon/listen_check.hpp"
#include "daemon/reload.hpp"
#include "features/subscriptions/allowed_destinations.hpp"
#include "metrics/traffic.hpp"
#include "metrics/watch_pages.hpp"
#include "output/text.hpp"
#include "process_memory.hpp"
#include "session.hpp"
#include "store/store_file.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kServeExamples =
    R"(Without --tokens only its own user and root are served, on loopback. Each line of the file of tokens is ROLE NAME
TOKEN. The role read may view events; ingest may submit them; operate may view, retry, cancel and archive them; manage
may view them and manage subscriptions. GET /api/v1/openapi.json describes the API.

Signals: SIGINT and SIGTERM end it; requests under way are answered. If a file of --config, --tokens,
--certificate or --key has changed, SIGHUP restarts the server with the new files; for a moment it takes no connections.
If those files fail --check, or the restart fails, the server keeps its old settings.

Examples:
  waybill serve --store sqlite:events.db
  waybill serve --store sqlite:events.db --listen 0.0.0.0:8443 --tokens tokens --certificate tls.pem --key tls.key)";

struct ServeArguments {
  std::string listen{"8080"};
  std::string tokens_file;
  std::string certificate_file;
  std::string private_key_file;
  std::string tls_min_version{"1.2"};
  std::size_t max_body_bytes{16 << 20};
  std::string audit_file;
  std::vector<std::string> destinations;
  bool hide_payloads{false};
  bool check{false};
  bool create_tables{false};
  MaintenanceOptions maintenance{};
  std::vector<std::string> rules_set_by_flags{};
};

server::HttpServerOptions server_options(const ServeArguments& arguments) {
  server::HttpServerOptions options;
  options.address = server::ListenAddress::parse(arguments.listen);
  options.max_body = arguments.max_body_bytes;
  // The flag is "1.0" to "1.3", and its last digit is the value of the enumerator.
  options.min_tls_version = static_cast<server::TlsVersion>(arguments.tls_min_version.back() - '0');
  if (arguments.certificate_file.empty() != arguments.private_key_file.empty())
    throw ConfigError("--certificate and --key go together");
  if (!arguments.certificate_file.empty()) {
    options.certificate = read_settings(arguments.certificate_file, "--certificate");
    options.private_key = read_settings(arguments.private_key_file, "--key");
  }
  return options;
}

server::Access access_of(const ServeArguments& arguments, const server::HttpServerOptions& options) {
  if (!arguments.tokens_file.empty())
    return server::Access::from_text(read_settings(arguments.tokens_file, "--tokens"), arguments.tokens_file);
  const std::string& host = options.address.host;
  if (!server::is_loopback_host(host))
    throw ConfigError("other machines can reach " + host +
                      "; require tokens with --tokens FILE, or listen on 127.0.0.1");
  return {};
}

void warn_about_exposed_secrets(const ServeArguments& arguments, const server::ListenAddress& address,
                                const LogSink& log) {
  warn_if_world_readable(log, arguments.tokens_file);
  warn_if_world_readable(log, arguments.private_key_file);
  if (!arguments.tokens_file.empty() && arguments.certificate_file.empty() && !server::is_loopback_host(address.host))
    log(LogLevel::warning, "without TLS, tokens and events can be read on their way to " + address.host +
                               "; use --certificate and --key, or listen on 127.0.0.1 behind a proxy that speaks TLS");
}

/// Returns an empty text if the store answers, else only the kind of error, since callers need no token to see it.
std::string readiness_problem(server::StorePool& stores, const server::Traffic& traffic) {
  if (const auto code = traffic.recent_append_error()) return "the store: " + std::string{to_string(*code)};
  try {
    Page one;
    one.limit = 1;
    one.payloads = false;
    (void)stores.use([&one](IEventRepository& store) { return store.query({}, one); });
    return {};
  } catch (const StorageError& error) {
    return "the store: " + std::string{to_string(error.code())};
  }
}

/// Adds the current backlog to the history in the store. Relays do that too, but a backlog grows most while none runs.
void record_backlog_history(IEventRepository& store, const server::Figures& figures) {
  add_to_history(store, figures.time,
                 backlog_samples(figures.routes, count_by_route(figures.by_channel, filter_of(figures.routes))));
}

/// Implements --check. It builds what serve() would build, only to see whether that throws.
int check(const ServeArguments& arguments, const Session& session) {
  (void)session.observer();
  (void)AllowedDestinations{arguments.destinations};
  server::HttpServerOptions options = server_options(arguments);
  (void)access_of(arguments, options);
  warn_about_exposed_secrets(arguments, options.address, session.log());
  if (!arguments.audit_file.empty() && !is_writable_or_creatable(arguments.audit_file))
    throw ConfigError("can't write the audit file " + arguments.audit_file);
  ListenCheck{"serve", session.log()}.check_address(options.address);
  check_retention(arguments.maintenance.retention, session.connector(OpenMode::read_only));
  if (check_store(session, arguments.create_tables)) {
    const auto store = session.open(OpenMode::read_only);
    check_retention(
        retention_by(read_rules(*store), arguments.maintenance.retention, arguments.rules_set_by_flags, session.log()),
        *store);
  }
  options.address = {};  // The real address is in use when a running server checks a reload.
  const server::HttpServer trial{options, [](const server::HttpRequest&) { return server::HttpResponse{}; }, {}};
  session.pass_check("the options and files are valid");
  return kDone;
}

/// Sets up the server and runs it until a signal comes. It uses the store through these connections:
/// - `appender` writes submitted events, those of many requests in one transaction.
/// - `stores` is a pool for all other requests.
/// - `figures` counts the store periodically, for the metrics and the API.
/// - `maintenance` archives and purges in the background.
///
/// `pages` answers the requests for metrics and health probes, and `service` all others.
void serve(const ServeArguments& arguments, const Session& session, Daemon& daemon) {
  const std::unique_ptr<Observer> observer = session.observer();
  const AllowedDestinations destinations{arguments.destinations};
  server::Traffic traffic{session.log()};
  const auto open = [&] { return server::count_events(session.open_receiving(), traffic); };
  server::HttpServerOptions options = server_options(arguments);
  options.answered = [&traffic](unsigned status) { traffic.answered(status); };
  server::Access access = access_of(arguments, options);
  warn_about_exposed_secrets(arguments, options.address, session.log());
  api::Audit audit{arguments.audit_file, session.log()};
  std::unique_ptr<IEventRepository> appending = observer->trace_store(open());
  const StoreTraits traits = appending->store_traits();
  const StoreRules rules = read_rules(*appending);
  // This logs where the flags and the rules differ.
  (void)retention_by(rules, arguments.maintenance.retention, arguments.rules_set_by_flags, session.log());
  Appender appender{std::move(appending),
                    {.limits = traits.limits, .refusal_blocks = detail::dead_event_blocks(rules, traits)}};
  server::StorePool stores{open};
  const Url url = session.store_url();
  server::StoreFigures figures(open, store_file(url), session.log(), server::StoreFigures::Memory::store,
                               record_backlog_history, expected_sources(session));
  const auto write = [&](server::MetricsPage& page) {
    traffic.write(page);
    figures.write(page);
  };
  const auto exporting = observer->start_exporting(write);
  const server::WatchPages pages{{write, [&] { return readiness_problem(stores, traffic); }}, access};
  const LogSink log = session.log();
  const api::Service service{{stores, &appender, figures, !arguments.hide_payloads, audit, api::table_of(session),
                              arguments.max_body_bytes, session.transports, destinations, api::store_title(session)},
                             std::move(access)};
  const auto answer = [&](const server::HttpRequest& request) {
    const auto page = pages.answer(request);
    return page ? *page : service.answer(request);
  };
  // This sets the hooks `begin`, `wants_body` and `load`, so it must come before the server copies the options.
  service.advise(options);
  const server::HttpServer server{options, answer, log};
  Url own;
  own.scheme = options.certificate.empty() ? "http" : "https";
  own.has_authority = true;
  own.host = options.address.host;
  own.port = server.port();
  const BackgroundMaintenance maintenance{
      arguments.maintenance,       session.connector(OpenMode::read_write), traits, log, false, rules,
      arguments.rules_set_by_flags};
  session.tell("listening on " + own.to_string());
  if (session.common.json) print_line(R"({"listening":")" + own.to_string() + "\"}");
  finish_output();
  daemon.run_until_signal();
}

int run(const ServeArguments& arguments, const Session& session) {
  if (arguments.check) return check(arguments, session);
  return_freed_memory_at_once();
  if (arguments.create_tables)
    create_missing_tables(session, {.maintenance = arguments.maintenance, .named = arguments.rules_set_by_flags});
  Daemon daemon{session.log()};
  serve(arguments, session, daemon);
  daemon.reexec_if_reloading();
  return kDone;
}

}  // namespace

Action define_serve(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<ServeArguments>();
  app.add_option("--listen", arguments->listen, "a port of 127.0.0.1, or HOST:PORT")
      ->type_name("ADDRESS")
      ->capture_default_str();
  app.add_option("--tokens", arguments->tokens_file, "the access tokens: one ROLE NAME TOKEN on each line")
      ->type_name("FILE");
  app.add_option("--certificate", arguments->certificate_file,
                 "serve HTTPS with this certificate and its chain, in PEM")
      ->type_name("FILE");
  app.add_option("--key", arguments->private_key_file, "the certificate's private key, PEM")->type_name("FILE");
  add_choice(app, "--tls-min-version", arguments->tls_min_version, "VERSION", "1.0|1.1|1.2|1.3",
             "the lowest version of TLS that clients may use");
  add_count(app, "--max-body", arguments->max_body_bytes, "the largest request body in bytes, also after decompression",
            {1024, 1 << 30});
  app.add_option("--audit", arguments->audit_file,
                 "file that gets a line of JSON for each operator's action, such as a retry; without it, these lines "
                 "go to the log output")
      ->type_name("FILE");
  add_allow_destination(
      app, arguments->destinations,
      "URL pattern; this server neither saves nor tests a subscription whose URL matches no such pattern");
  app.add_flag("--check", arguments->check,
               "test the store, the address of --listen and the files of --tokens, --certificate, --key and --audit, "
               "then exit; serves nothing, and changes no data");
  app.add_flag("--create-tables", arguments->create_tables, kCreateTablesHelp);
  app.add_flag("--hide-payloads", arguments->hide_payloads, "never show payloads and headers of events");
  session.add_preset_option(app);
  session.add_otlp_option(app);
  add_maintenance_options(app, arguments->maintenance);
  app.footer(kServeExamples);
  return [arguments, &app, &session] {
    arguments->rules_set_by_flags = rules_set_by_flags(app);
    return run(*arguments, session);
  };
}

}  // namespace waybill::cli
