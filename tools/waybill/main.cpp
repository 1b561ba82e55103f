// `waybill VERB …`: finds the verb, reads its options from command line and file, turns errors into exit statuses.

#include <fcntl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cstdio>
#include <utility>

#include "config/arguments.hpp"
#include "config/command_line.hpp"
#include "config/config_file.hpp"
#include "config/environment.hpp"
#include "config/guesses.hpp"
#include "config/help.hpp"
#include "config/warnings.hpp"
#include "daemon/reload.hpp"
#include "features/subscriptions/subscriptions_verb.hpp"
#include "output/text.hpp"
#include "process_memory.hpp"
#include "session.hpp"
#include "store/store_setup.hpp"
#include "verb.hpp"
#include "verbs/control.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/options.hpp"
#include "waybill/version.hpp"

namespace waybill::cli {

/// Returns "" for sources that were no clone. The build writes this function: commit.cmake.
const char* source_commit();

namespace {

constexpr std::string_view kSetUp = "Set up";
constexpr std::string_view kTakeIn = "Take events in";
constexpr std::string_view kDeliver = "Deliver";
constexpr std::string_view kInspect = "Inspect";
constexpr std::string_view kIntervene = "Intervene";
constexpr std::string_view kMaintain = "Maintain";
constexpr std::string_view kReference = "Reference";

constexpr auto kVerbs = std::to_array<Verb>({
#ifdef WAYBILL_WITH_SETUP
    {kSetUp, "setup", "looks at a database and a destination, and writes waybill.toml", define_setup},
#endif
    {kSetUp, "init", "creates the tables, or brings them up to date", define_init},
    {kSetUp, "rules", "shows or changes the rules that the store keeps for all processes", define_rules},
#ifdef WAYBILL_WITH_ZMQ
    {kSetUp, "keygen", "makes keys for ZeroMQ's encryption", define_keygen},
#endif
    {kTakeIn, "put", "stores events from a file or a pipe", define_put},
    {kTakeIn, "consume", "stores a broker's messages as events, without duplicates", define_consume},
#ifdef WAYBILL_WITH_SERVE
    {kTakeIn, "serve", "takes events over HTTP, and serves the API and the dashboard", define_serve},
#endif
    {kDeliver, "relay", "delivers events to their destinations", define_relay},
    {kDeliver, "work", "runs a program for each job in the table biz_message_event", define_work},
#ifdef WAYBILL_WITH_SUBSCRIPTIONS
    {kDeliver, "subscriptions", "adds, changes, lists and removes subscriptions", define_subscriptions, "relay"},
    {kDeliver, "replay", "sends past events to one subscription again", define_replay},
#endif
#ifdef WAYBILL_WITH_ZMQ
    {kDeliver, "subscribe", "prints the events of a ZeroMQ publisher, without gaps", define_subscribe},
#endif
    {kInspect, "list", "lists events by status, topic, type, aggregate, age", define_list},
    {kInspect, "show", "shows one event, and what happens to it next", define_show},
    {kInspect, "stats", "counts events by status, or by day", define_stats, "relay"},
    {kInspect, "who", "lists the running relays, and who holds leases", define_who},
    {kInspect, "check", "compares backlog, age and dead events with thresholds", define_check, {}, true},
    {kInspect, "doctor", "looks for what is wrong with a store", define_doctor, {}, true},
#ifdef WAYBILL_WITH_RECONCILE
    {kInspect, "reconcile", "finds delivered events that an inbox or a Kafka topic lacks", define_reconcile},
#endif
    {kIntervene, "retry", "queues failed events again, with their attempts reset", define_retry},
    {kIntervene, "cancel", "cancels events, so that they are not delivered", define_cancel},
    {kIntervene, "send", "sends a scheduled event now, or a finished one again", define_send},
    {kIntervene, "pause", "holds back a route or a subscription, in all relays", define_pause, "relay"},
    {kIntervene, "resume", "lets a paused route or subscription deliver again", define_resume, "relay"},
    {kIntervene, "try", "retries an unavailable destination at once", define_try, "relay"},
    {kMaintain, "archive", "moves old finished events to the archive table", define_archive},
    {kMaintain, "purge", "removes old finished events", define_purge},
    {kMaintain, "rollup", "updates the daily counts of events", define_rollup},
    {kMaintain, "backup", "writes the store to a file, while it is in use", define_backup},
    {kMaintain, "restore", "restores the store from a backup", define_restore},
#ifdef WAYBILL_WITH_BENCH
    {kMaintain, "bench", "benchmarks a store on this machine", define_bench},
#endif
    {kReference, "urls", "lists the kinds of URL that this build knows, with their options", define_urls},
    {kReference, "manual", "prints the man page, or the shell's completion", define_manual},
});

/// The verbs that a build may lack, and the CMake switch for each.
constexpr auto kVerbSwitches = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"setup", "WAYBILL_WITH_SETUP"},
    {"serve", "WAYBILL_WITH_SERVE"},
    {"reconcile", "WAYBILL_WITH_RECONCILE"},
    {"bench", "WAYBILL_WITH_BENCH"},
    {"subscriptions", "WAYBILL_WITH_SUBSCRIPTIONS"},
    {"replay", "WAYBILL_WITH_SUBSCRIPTIONS"},
    {"subscribe", "WAYBILL_WITH_ZMQ"},
    {"keygen", "WAYBILL_WITH_ZMQ"},
});

std::vector<std::string> verb_names() {
  std::vector<std::string> names;
  for (const Verb& verb : kVerbs) names.emplace_back(verb.name);
  return names;
}

const Verb* find_verb(std::string_view name) {
  const auto found = std::find_if(kVerbs.begin(), kVerbs.end(), [&](const Verb& verb) { return verb.name == name; });
  return found == kVerbs.end() ? nullptr : &*found;
}

void print_overview() {
  print_line("waybill: transactional outbox and event delivery\n\nUsage: waybill COMMAND [OPTIONS]");
  std::string_view group;
  for (const Verb& verb : kVerbs) {
    if (std::exchange(group, verb.group) != verb.group) print_line("\n" + std::string{group} + ":");
    print(help_entry(std::string{verb.name}, verb.summary, 17));
  }
  print_line(
      "\n`waybill COMMAND --help` has the options and examples of a command. `waybill version` prints the version.\n");
  print_line(kConventions);
  print_line(R"(
Example:
  waybill init  --store sqlite:events.db
  waybill put   --store sqlite:events.db events.ndjson
  waybill relay --store sqlite:events.db --to stdout: --drain
  waybill stats --store sqlite:events.db)");
  finish_output();
}

/// A file opened on a free descriptor 0, 1 or 2 would get what is meant for standard output, the store's file above
/// all. What takes their place here refuses what they would be used for.
void occupy_standard_descriptors() {
  for (const int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
    if (::fcntl(fd, F_GETFD) == -1 && ::open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) != fd)
      throw std::runtime_error("can't open /dev/null");
}

/// An error told in the verb's way; returns the exit status.
int fail(const Verb& verb, const Session& session, int status, const std::string& message,
         const std::string& advice = {}) {
  if (verb.monitoring) {
    print_line("WAYBILL UNKNOWN - " + safe_text(message));
    std::fflush(stdout);
    return 3;
  }
  const bool one_line = session.common.log_format == "json";
  session.complain(verb.name, one_line && !advice.empty() ? message + "\n  " + advice : message);
  if (!one_line && !advice.empty()) std::fprintf(stderr, "  %s\n", safe_text(advice).c_str());
  return status;
}

std::string advice_for(const StorageError& error, const Session& session) {
  switch (error.code()) {
    case ErrorCode::schema:
      if (error.schema_fault() == SchemaFault::other) break;  // The message says what to do.
      return "run: " + init_command_for(error, session);
    case ErrorCode::busy:
      if (!session.common.store.starts_with("sqlite:")) break;  // A server's message has its own advice.
      return "somebody else holds the lock; try again (on SQLite a longer busy_timeout in the URL helps)";
    case ErrorCode::outcome_unknown:
      return "whether it was done is not known; look before doing it again";
    case ErrorCode::full:
      return "make room (waybill archive, waybill purge, the disk itself) and try again";
    case ErrorCode::corrupt:
      return "run: " + command_for(session, "doctor");
    case ErrorCode::unavailable:
    case ErrorCode::denied:
    case ErrorCode::invalid:
      break;
  }
  return {};
}

std::string advice_for_flag(const std::string& name, const CLI::App& app) {
  if (std::string meant = guess_for_flag(name, app); !meant.empty()) return meant;
  if (const std::string near = nearest_name(name, option_names(app)); !near.empty())
    return "did you mean '--" + near + "'?";
  const std::string meant = guess_for_url_option(name);
  return meant.empty() ? "see --help" : meant;
}

/// What CLI11 did not know, said with what was probably meant.
std::string describe_extras(const CLI::App& app) {
  auto extras = app.remaining();
  std::erase(extras, "--");
  if (extras.empty()) return "unexpected arguments";
  const auto flag = std::find_if(extras.begin(), extras.end(), [](const std::string& e) { return e.starts_with("-"); });
  if (flag == extras.end()) {
    const std::string meant = guess_for_argument(extras.front(), app);
    return "unexpected argument '" + redact_url(extras.front()) + "'; " + (meant.empty() ? "see --help" : meant);
  }
  const std::string name = flag->substr(0, flag->find('='));
  return "unknown flag '" + name + "'; " +
         advice_for_flag(name.substr(std::min(name.find_first_not_of('-'), name.size())), app);
}

VerbApp make_app(const Verb& verb) {
  const std::string name = "waybill " + std::string{verb.name};
  VerbApp made{&verb,
               std::make_shared<Session>(),
               std::make_shared<CLI::App>(name + ": " + std::string{verb.summary}, name),
               {}};
  made.action = verb.define(*made.app, *made.session);
  made.session->add_common_options(*made.app);
  made.app->set_help_flag("-h,--help", "print this text")
      ->group(kCommonGroup);  // last: groups come in the order of use
  ignore_case_of_choices(*made.app);
  return made;
}

std::vector<VerbNames> all_option_names() {
  std::vector<VerbNames> names;
  for (const VerbApp& one : all_verbs()) names.push_back({one.verb->name, option_names(*one.app)});
  for (const auto& [verb, option] : kVerbSwitches)
    if (find_verb(verb) == nullptr) names.push_back({verb, {}});
  return names;
}

/// Reads the options; nullopt: go on, else the exit status.
std::optional<int> read_options(const Verb& verb, Session& session, CLI::App& app, std::vector<std::string> arguments) {
  try {
    std::reverse(arguments.begin(), arguments.end());  // CLI11 takes them from the back
    app.parse(std::move(arguments));
    apply_environment(verb, app, session.common);
    if (!session.common.config.empty())
      apply_config(session.common.config, verb, all_option_names(), app, session.common);
    return std::nullopt;
  } catch (const CLI::CallForHelp&) {
    // In one write: a second one fails when `--help | grep -q FLAG` has found its flag.
    static char whole_help[32U << 10U];
    std::setvbuf(stdout, whole_help, _IOFBF, sizeof whole_help);
    print(help_text(app));
    finish_output();
    return kDone;
  } catch (const CLI::ExtrasError&) {
    return fail(verb, session, kUsage, describe_extras(app));
  } catch (const CLI::ParseError& error) {
    return fail(verb, session, kUsage, explain(error) + "; see waybill " + std::string{verb.name} + " --help");
  } catch (const ConfigError& error) {
    const bool means_out =
        verb.name == "setup" && !session.common.config.empty() && ::access(session.common.config.c_str(), F_OK) != 0;
    return fail(verb, session, kUsage, error.what(), means_out ? "-o FILE names the file that is to be written" : "");
  }
}

int run_verb(const Verb& verb, std::vector<std::string> arguments) {
  const VerbApp made = make_app(verb);
  Session& session = *made.session;
  if (const auto status = read_options(verb, session, *made.app, std::move(arguments))) return *status;
  try {
    warn_of_settings(session);
    const int status = made.action();
    finish_output();
    return status;
  } catch (const detail::UnknownScheme& error) {
    return fail(verb, session, kUsage, error.what(), guess_for_scheme(error.scheme()));
  } catch (const ConfigError& error) {
    return fail(verb, session, kUsage, with_store_in_commands(error.what(), session));
  } catch (const StorageError& error) {
    return fail(verb, session, kFailed, error.what(), advice_for(error, session));
  } catch (const std::exception& error) {
    return fail(verb, session, kFailed, error.what());
  }
}

int unknown_verb(const std::string& name) {
  const std::string near = nearest_name(name, verb_names());
  std::string advice = near.empty() ? "`waybill help` lists them" : "did you mean '" + near + "'?";
  if (std::string meant = guess_for_verb(name); !meant.empty()) advice = std::move(meant);
  if (name.starts_with("-")) advice = "flags come after the command, as in: waybill stats --store sqlite:events.db";
  for (const auto& [verb, option] : kVerbSwitches)
    if (verb == name) advice = "this build leaves it out; build with -D" + std::string{option} + "=ON";
  std::fprintf(stderr, "waybill: unknown command '%s'; %s\n", safe_text(name).c_str(), advice.c_str());
  return kUsage;
}

int run(const std::vector<std::string>& arguments) {
  occupy_standard_descriptors();
  if (arguments.empty()) {
    print_overview();
    return kUsage;
  }
  const std::string& name = arguments.front();
  if (name == "--version" || name == "version" || name == "-V") {
    const std::string commit = source_commit();
    print_line("waybill " WAYBILL_VERSION + (commit.empty() ? "" : " (" + commit + ")"));
    finish_output();
    return kDone;
  }
  const bool help = name == "help" || name == "--help" || name == "-h";
  if (help && arguments.size() == 1) {
    print_overview();
    return kDone;
  }
  const std::string& wanted = help ? arguments[1] : name;
  const Verb* verb = find_verb(wanted);
  if (verb == nullptr) return unknown_verb(wanted);
  if (!help) return run_verb(*verb, {arguments.begin() + 1, arguments.end()});
  const bool names_action = verb->name == "subscriptions" && arguments.size() == 3;
  return run_verb(*verb,
                  names_action ? std::vector<std::string>{arguments[2], "--help"} : std::vector<std::string>{"--help"});
}

}  // namespace

std::vector<VerbApp> all_verbs() {
  std::vector<VerbApp> verbs;
  for (const Verb& verb : kVerbs) verbs.push_back(make_app(verb));
  return verbs;
}

}  // namespace waybill::cli

int main(int argc, char** argv) {
  try {
    waybill::cli::set_up_memory();
    waybill::cli::take_arguments({argv, argv + argc});
    const std::vector<std::string>& arguments = waybill::cli::own_arguments();
    const int status = waybill::cli::run({arguments.begin() + 1, arguments.end()});
    waybill::cli::go_back_if_reload_failed();
    return status;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "waybill: %s\n", waybill::cli::safe_text(error.what()).c_str());
    return waybill::cli::kFailed;
  }
}
