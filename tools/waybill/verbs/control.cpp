// `waybill pause`, `resume`, `try` and `who`.

#include "verbs/control.hpp"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "arguments.hpp"
#include "roster.hpp"
#include "route_control.hpp"
#include "session.hpp"
#include "store_file.hpp"
#include "text.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kPauseExamples =
    R"(Deliveries under way end; all other events of the route wait, and no attempt is counted. The pause is kept in the
store by the route's pattern: it holds for all relays, after a restart, and when the route gets another URL.

Examples:
  waybill pause --store sqlite:events.db 'order.*' --reason 'billing is being moved'
  waybill pause --store sqlite:events.db --all)";

constexpr const char* kResumeExamples =
    R"(Running relays deliver again within seconds, and try a destination that was down at once. It also lifts
the pause of a route that has been down for its pause_after.

Examples:
  waybill resume --store sqlite:events.db 'order.*'
  waybill resume --store sqlite:events.db --all)";

constexpr const char* kTryExamples =
    R"(Running relays send the next waiting event without waiting for their breaker or a Retry-After; `waybill stats`
shows what came of it. Events that have failed keep their retry time: `waybill retry` is for those.

Exit status: 1 when an operator has paused a route that was named.

Examples:
  waybill try --store sqlite:events.db 'order.*')";

constexpr const char* kWhoExamples =
    R"(A relay is lost when it has ended without signing off; it is listed until the next one starts. Programs that
embed the relay, and relays with profile=device, are seen only by their leases.

Examples:
  waybill who --store sqlite:events.db
  waybill who --store sqlite:events.db --json | jq '.relays[].version')";

struct OrderOptions {
  RouteOrder order;
  std::vector<std::string> to;
};

std::string order_result(RouteOrder::Kind kind, const OrderedRoute& one) {
  if (one.route.paused) return one.changed ? "is paused" : "stays " + pause_text(*one.route.paused);
  if (kind == RouteOrder::Kind::resume) return one.changed ? "is resumed" : "was not paused";
  const DestinationState& state = one.route.destination;
  return state.down_since || state.next_try || state.endpoints_paused > 0 ? "is tried now by the relays that run"
                                                                          : "is not known to be down";
}

int run_order(OrderOptions options, const Session& session) {
  const auto store = session.open(OpenMode::read_write);
  std::vector<RouteState> known = saved_routes(*store).value_or(std::vector<RouteState>{});
  for (RouteState& route : states_of(chosen_routes(options.to, session))) add_route(std::move(route), known);
  RouteOrder& order = options.order;
  order.by = operator_name();
  const std::vector<OrderedRoute> routes = give_order(*store, std::move(known), order);
  if (session.common.json)
    print_json_line(to_json(routes).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  int status = kDone;
  for (const OrderedRoute& one : routes) {
    if (!session.common.json) print_line(safe_text(one.route.name + " " + order_result(order.kind, one)));
    if (order.kind == RouteOrder::Kind::try_now && !order.all && !one.changed) status = kFailed;
  }
  return status;
}

Action define_order(CLI::App& app, Session& session, RouteOrder::Kind kind, const char* examples) {
  const auto options = std::make_shared<OrderOptions>();
  options->order.kind = kind;
  add_operands(app, "ROUTE", options->order.routes, "a route as `stats` shows it, or its pattern, or its URL");
  app.add_flag("--all", options->order.all, "every route");
  if (kind == RouteOrder::Kind::pause)
    app.add_option("--reason", options->order.reason, "shown with the pause")->type_name("TEXT");
  add_list(app, "--to", options->to, "routes as `relay` takes them, where none has run yet")
      ->type_name("[PATTERN=]URL");
  app.footer(examples);
  return [options, &session] { return run_order(*options, session); };
}

void print_relays(const Roster& roster) {
  if (roster.relays.empty()) return print_line("no relay is listed");
  Table table{{{"RELAY", 80},
               {"WORKERS", 0, true},
               {"LEASES", 0, true},
               {"STATE"},
               {"VERSION"},
               {"HOST"},
               {"PID"},
               {"STARTED"}}};
  for (const ListedRelay& relay : roster.relays) {
    table.add({relay.owner, std::to_string(relay.workers()), std::to_string(roster.leases_of(relay)),
               relay.running ? "running" : "lost", relay.version, relay.host, std::to_string(relay.pid),
               format_short(relay.started)});
    for (const ListedRoute& route : relay.routes) table.add({"  " + route.name, std::to_string(route.workers)});
  }
  table.print();
}

void print_leases(const Roster& roster) {
  if (roster.leases.empty()) return;
  print_line("");
  Table table{{{"HELD BY", 80}, {"EVENTS", 0, true}, {"EXPIRED", 0, true}, {"SINCE"}, {"UNTIL"}}};
  for (const LeaseHolder& holder : roster.leases)
    table.add({holder.owner.empty() ? "?" : holder.owner, std::to_string(holder.events), std::to_string(holder.expired),
               holder.since ? format_short(*holder.since) : "", holder.until ? format_short(*holder.until) : ""});
  if (roster.more_leases) table.add({"and more"});
  table.print();
}

}  // namespace

std::string operator_name() {
  for (const char* variable : {"SUDO_USER", "USER", "LOGNAME"})
    if (const char* name = std::getenv(variable); name != nullptr && *name != '\0') return name;
  return "uid " + std::to_string(::getuid());
}

Action define_pause(CLI::App& app, Session& session) {
  return define_order(app, session, RouteOrder::Kind::pause, kPauseExamples);
}

Action define_resume(CLI::App& app, Session& session) {
  return define_order(app, session, RouteOrder::Kind::resume, kResumeExamples);
}

Action define_try(CLI::App& app, Session& session) {
  return define_order(app, session, RouteOrder::Kind::try_now, kTryExamples);
}

Action define_who(CLI::App& app, Session& session) {
  app.footer(kWhoExamples);
  return [&session] {
    const Roster roster = read_roster(*session.open(OpenMode::read_only), store_file(session.store_url()).path);
    if (session.common.json) {
      print_json_line(to_json(roster).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    } else {
      print_relays(roster);
      print_leases(roster);
    }
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
