// Runs the relay as a child process of an application (the "service") whose handler functions take the events: `waybill
// relay --handlers`. The two exchange lines of JSON over the child's standard input and output. The service first sends
// `start`, with the store and the event types. The relay adds a route to the URL `service:`, whose transport calls the
// handlers, and answers `ready` once it runs. docs/contributing/handlers.md has the protocol.

#include "handlers/child_relay.hpp"

#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "backends/internal/driver_zone.hpp"
#include "config/route_arguments.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/relay_list.hpp"
#include "handlers/start_message.hpp"
#include "handlers/status_responder.hpp"
#include "output/json_text.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill::cli {
namespace {

/// Returns a close-on-exec duplicate of a standard stream, and points the stream itself at /dev/null. Other code and
/// child processes then can't disturb the protocol.
int move_to_private_descriptor(int standard) {
  const int taken = ::fcntl(standard, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  const int nothing = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
  if (taken < 0 || nothing < 0 || ::dup2(nothing, standard) < 0)
    throw TransportError("--handlers: can't take over standard input and output");
  ::close(nothing);
  return taken;
}

/// Undoes what this process has inherited from the service, and is meant for the service alone.
void drop_inherited_process_state() {
  ::setpgid(0, 0);
  for (const char* name : {"NOTIFY_SOCKET", "WATCHDOG_USEC"}) ::unsetenv(name);
  std::signal(SIGPIPE, SIG_IGN);
  for (const int signal : {SIGTERM, SIGALRM}) std::signal(signal, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  pthread_sigmask(SIG_SETMASK, &none, nullptr);
}

/// Returns the callbacks for the service's requests, and for the end of the link, as when the service has died.
transports::ServiceListener make_service_listener(StatusResponder& status, LogSink log) {
  const auto on_request = [&status](std::string_view kind) {
    if (kind == "status") status.request_status();
    if (kind == "stop") ::kill(::getpid(), SIGTERM);
  };
  const auto on_end = [log = std::move(log)](const std::string& why, bool has_unanswered_calls) {
    ::alarm(2);  // It ends the process, whatever that waits for.
    log(LogLevel::warning, why);
    if (has_unanswered_calls) {
      // An event may have killed the service. Its lease must run out, so that it is counted and then tried alone.
      end_programs();
      ::_exit(kFailed);
    }
    ::kill(::getpid(), SIGTERM);
  };
  return {on_request, on_end};
}

/// Adds the route to the handlers after the user's own routes. If the user has written a route to `service:`, in order
/// to give it a policy, that one is used instead.
void add_service_route(const StartMessage& start, RelayArguments& arguments, Session& session) {
  std::vector<RouteOptions> routes = effective_routes(std::exchange(arguments.to_flags, {}), session);
  const auto is_for_service = [](const RouteOptions& route) { return route.url == "service:"; };
  if (std::none_of(routes.begin(), routes.end(), is_for_service)) routes.push_back({start.route_pattern, "service:"});
  for (RouteOptions& route : routes) {
    if (route.url.starts_with("stdout:"))
      throw ConfigError("a relay for handlers can't deliver to stdout:, because it talks to its service there");
    if (!is_for_service(route)) continue;
    // The relay reads from a route's URL how long a delivery may take.
    route.url += "?timeout=" + format_duration(start.handlers.timeout);
    if (route.label.empty()) route.label = "handlers";
    route.event_types = start.handlers.types;
  }
  session.common.routes = std::move(routes);
}

TransportRegistry::Entry service_transport_entry(transports::ServiceLink& link, Duration timeout) {
  static constexpr std::array<OptionSpec, 1> kOptions{
      {{"timeout", OptionType::duration, "30s", "the handlers' time limit, which the service sets", "1ms..24h"}}};
  const auto open = [&link, timeout](const Url& url, const OpenContext& /*context*/) {
    if (url.to_string() != "service:?timeout=" + format_duration(timeout))
      throw ConfigError("service: is for a route, and takes nothing after its colon; the service has the settings");
    return link.transport();
  };
  return {open, "service:", "the handlers of the service that has started this relay", kOptions};
}

void add_time_zone_of_driver(const StartMessage& start, Session& session) {
  Url url = Url::parse(start.store_url);
  const std::string zone = survey::zone_for_new_store(start.driver_url, url, session.open_context(OpenMode::read_only));
  if (zone.empty()) return;
  url.query.emplace_back("time_zone", zone);
  session.common.store = url.to_string();
}

/// A test whose events another relay takes would fail now and then, and not say why.
void require_no_other_relay(const RoutePattern& match, const Session& session) try {
  OpenContext context = session.open_context(OpenMode::read_only);
  context.log = nullptr;
  // A relay of the opposite kind conflicts with this one exactly if their routes overlap.
  for (const ListedRelay& other : listed_relays(*session.stores.open(session.common.store, context)))
    // are_rivals() serves here as a test for overlapping routes: between a write-once relay and one that is not, that
    // is all it checks. So this relay is described as the opposite kind of `other`.
    if (other.delivers() && are_rivals({.routes = {{"", match.to_string()}}, .write_once = !other.write_once}, other))
      throw ConfigError("the relay " + other.owner + " takes these events too; stop the handlers that run in the " +
                        "background, and give tests that run side by side a database each");
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::schema) throw;  // The start creates the tables, or says that they are missing.
}

/// The inbox knows an event only by its number, which another table may use too. So an inbox name belongs to the first
/// table whose handlers use it.
void reserve_inbox_name(IEventRepository& store, const std::string& inbox, const std::string& table) {
  const auto note = notes::kInboxTable + inbox;
  try {
    if (!note.exists(store)) note.add(store, table);
  } catch (const StorageError& error) {
    // Handlers also run as a user who may only read notes, and on a full disk, which their deliveries relieve.
    if (error.code() != ErrorCode::denied && error.code() != ErrorCode::full) throw;
  }
  if (const std::string owner = note.read(store); !owner.empty() && owner != table)
    throw ConfigError("handlers of different tables, " + owner + " and " + table + ", have the inbox name '" + inbox +
                      "', so one would hide events from the other; give each a name of its own. If you have renamed "
                      "the table, delete the row '" +
                      note.name + "' from waybill_note");
}

}  // namespace

int run_as_child_of_service(RelayArguments& arguments, Session& session, const std::function<int()>& run) {
  if (::isatty(STDIN_FILENO) == 1)
    throw ConfigError("--handlers is not for a terminal: a client package passes it; see docs/concepts/handlers.md");
  if (arguments.check_only) throw ConfigError("a relay for handlers can't be checked or reloaded; restart its service");
  if (!session.common.listed.empty())
    throw ConfigError("a relay for handlers serves only its service's store; leave the [[store]] sections out");
  drop_inherited_process_state();
  StatusResponder status;
  transports::ServiceLink link{{move_to_private_descriptor(STDIN_FILENO), move_to_private_descriptor(STDOUT_FILENO)}};
  const StartMessage start = StartMessage::parse(link.read_line());
  if (arguments.drain && !start.drain)
    throw ConfigError("a relay for handlers runs as long as its service does; leave --drain out");
  link.listen(start.handlers, make_service_listener(status, session.log()));

  session.common.store = start.store_url;
  arguments.create_tables = arguments.create_tables || start.create_tables;
  if (arguments.create_tables) add_time_zone_of_driver(start, session);
  if (start.handlers.types.empty()) {
    if (arguments.create_tables) create_missing_tables(session, arguments.service);
    return kDone;
  }
  if (arguments.drain) require_no_other_relay(start.route_pattern, session);
  session.transports.add("service", service_transport_entry(link, start.handlers.timeout));
  add_service_route(start, arguments, session);
  arguments.prepare_store = [&](IEventRepository& store) {
    const std::optional<TableModel> table = adopted_table_of(session);
    for (const std::string& inbox : start.inbox_names)
      reserve_inbox_name(store, inbox, table ? table->table : "biz_outbox_event");
  };
  arguments.while_running = [&](const RelayService& relay) {
    link.send(object_text({{"kind", "ready"}, {"concurrency", start.handlers.concurrency}}));
    return status.serve(relay, session, [&](const std::string& line) { link.send(line); });
  };
  return run();
}

}  // namespace waybill::cli
