// The verbs that control running relays: `pause`, `resume`, `try` (probe a destination now) and `who` (list relays).

#include "verbs/control.hpp"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/route_arguments.hpp"
#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/source_notes.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "session.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kPauseExamples =
    R"(Deliveries under way are completed; all other events of the route or subscription wait, and no attempt is
counted. The pause is kept in the store: it holds for all relays, after a restart, and when the destination gets another
URL.

Examples:
  waybill pause --store sqlite:events.db 'order.*' --reason 'billing is being moved'
  waybill pause --store sqlite:events.db --all)";

constexpr const char* kResumeExamples =
    R"(Running relays deliver again within seconds, and at once try a destination that was down. `resume` also lifts the
automatic pause that the setting pause_after puts on a destination that stays down.

Examples:
  waybill resume --store sqlite:events.db 'order.*'
  waybill resume --store sqlite:events.db --all)";

constexpr const char* kTryExamples =
    R"(Running relays send the next waiting event at once, even if the circuit breaker or a Retry-After header says to
wait; `waybill stats` shows the result. Events that wait for a retry become due, with all their attempts.

Exit status: 1 when a given route or subscription was paused by an operator.

Examples:
  waybill try --store sqlite:events.db 'order.*')";

constexpr const char* kWhoExamples =
    R"(A relay that ended without an orderly stop is listed as lost until another relay starts. A route stands by
while another relay sends its events elsewhere. `waybill consume` is listed with its sources.

Examples:
  waybill who --store sqlite:events.db
  waybill who --store sqlite:events.db --json | jq '.relays[].version')";

struct DestinationVerbOptions {
  DestinationCommand command;
  std::vector<std::string> to;
};

std::string command_outcome_text(DestinationCommand::Kind kind, const CommandedDestination& one) {
  if (one.paused) return one.changed ? "is paused" : "stays " + pause_text(*one.paused);
  if (kind == DestinationCommand::Kind::resume) return one.changed ? "is resumed" : "was not paused";
  return one.down ? "is tried now by the relays that run" : "is not known to be down";
}

int run_destination_verb(DestinationVerbOptions options, const Session& session) {
  const auto store = session.open(OpenMode::read_write);
  DestinationCommand& command = options.command;
  command.by = operator_name();
  command.new_routes = effective_routes(options.to, session);
  const CommandResult result = apply_command(*store, command);
  int status = kDone;
  std::string text;
  for (const CommandedDestination& one : result.destinations) {
    text += safe_text((one.pattern.empty() ? "subscription " : "") + one.name + " " +
                      command_outcome_text(command.kind, one)) +
            "\n";
    if (command.kind == DestinationCommand::Kind::try_now && !command.all_routes && !one.changed) status = kFailed;
  }
  if (!result.left_out.empty()) {
    text += "subscriptions are left out unless they are named, as in:";
    for (const std::string& name : result.left_out) text += " subscription:" + name;
    text += '\n';
  }
  session.common.json ? print_json_line(json_text(command_result_json(result))) : print(text);
  return status;
}

Action define_destination_verb(CLI::App& app, Session& session, DestinationCommand::Kind kind, const char* examples) {
  const auto options = std::make_shared<DestinationVerbOptions>(DestinationVerbOptions{{kind}, {}});
  add_operands(app, "ROUTE", options->command.names,
               "a route as `stats` shows it, or its pattern or URL; or the name of a subscription");
  app.add_flag("--all", options->command.all_routes, "every route, but no subscription");
  if (kind == DestinationCommand::Kind::pause)
    app.add_option("--reason", options->command.reason, "a note on why you pause, shown wherever the pause is reported")
        ->type_name("TEXT");
  add_list(app, "--to", options->to,
           "a route, written as for `relay --to`; needed only if no relay has run with that route yet")
      ->type_name("[PATTERN=]URL");
  app.footer(examples);
  return [options, &session] { return run_destination_verb(*options, session); };
}

std::string source_state(const ListedSource& source) {
  if (!source.trouble.empty()) return (stands_by(source.trouble) ? "stands by: " : "") + source.trouble;
  if (!source.behind_since) return "keeps up";
  return (source.lag ? counted(*source.lag, "message") + " " : "") +
         (source.lag_bytes ? format_size(*source.lag_bytes) + " " : "") + "behind since " +
         format_short(*source.behind_since);
}

void print_relays(const RelayList& relay_list) {
  if (relay_list.relays.empty()) return print_line("no relay is listed");
  Table table{{{"RELAY", 80},
               {"WORKERS", 0, true},
               {"LEASES", 0, true},
               {"STATE"},
               {"VERSION"},
               {"HOST"},
               {"PID"},
               {"STARTED"}}};
  for (const ListedRelay& relay : relay_list.relays) {
    table.add({relay.owner, std::to_string(relay.workers()), std::to_string(relay_list.leases_of(relay)),
               std::string{state_of(relay)} + (relay.write_once ? ", write-once" : ""), relay.version, relay.host,
               std::to_string(relay.pid), format_short(relay.started)});
    for (const ListedRoute& route : relay.routes)
      table.add({"  " + route.name, std::to_string(route.workers), "", route.stands_by ? "stands by" : ""});
    for (const ListedSource& source : relay.sources) table.add({"  from " + source.name, "", "", source_state(source)});
  }
  table.print();
}

void print_leases(const RelayList& relay_list) {
  if (relay_list.leases.empty()) return;
  print_line("");
  Table table{{{"HELD BY", 80}, {"EVENTS", 0, true}, {"EXPIRED", 0, true}, {"SINCE"}, {"UNTIL"}}};
  for (const LeaseHolder& holder : relay_list.leases)
    table.add({holder.owner.empty() ? "?" : holder.owner, std::to_string(holder.events), std::to_string(holder.expired),
               holder.since ? format_short(*holder.since) : "", holder.until ? format_short(*holder.until) : ""});
  if (relay_list.more_leases) table.add({"and more"});
  table.print();
}

}  // namespace

std::string operator_name() {
  for (const char* variable : {"SUDO_USER", "USER", "LOGNAME"})
    if (const char* name = std::getenv(variable); name != nullptr && *name != '\0') return name;
  return "uid " + std::to_string(::getuid());
}

Action define_pause(CLI::App& app, Session& session) {
  return define_destination_verb(app, session, DestinationCommand::Kind::pause, kPauseExamples);
}

Action define_resume(CLI::App& app, Session& session) {
  return define_destination_verb(app, session, DestinationCommand::Kind::resume, kResumeExamples);
}

Action define_try(CLI::App& app, Session& session) {
  return define_destination_verb(app, session, DestinationCommand::Kind::try_now, kTryExamples);
}

Action define_who(CLI::App& app, Session& session) {
  app.footer(kWhoExamples);
  return [&session] {
    const RelayList relay_list = read_relay_list(*session.open(OpenMode::read_only));
    if (session.common.json) {
      print_json_line(json_text(relays_json(relay_list)));
    } else {
      print_relays(relay_list);
      print_leases(relay_list);
    }
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
