// `waybill check`: a monitoring plug-in (one line, performance data, exit status 0 to 3).

#include <CLI/CLI.hpp>

#include "config/arguments.hpp"
#include "features/health/check_report.hpp"
#include "output/text.hpp"
#include "verb.hpp"

#ifdef WAYBILL_WITH_SERVE
#include "relay/check_page.hpp"
#endif

namespace waybill::cli {
namespace {

constexpr const char* kCheckExamples =
    R"(A value at or above its threshold warns or is critical; 0 switches a threshold off, except --down-warn. Works
with Nagios, Icinga, Zabbix and whatever else runs monitoring plug-ins. By default a destination that is down or failing
warns at once, and is critical after 10 minutes. A paused one is reported without changing the exit status. The
deliveries of subscriptions count as events do.
These faults cause a warning: a missing or crashed relay; relays with conflicting settings; a relay that keeps getting
store errors; events that wait behind an earlier one or match no route; a lease whose relay is gone; a destination that
has failed at one or two events for a minute; a source that fails, or that no process has read for --age-warn. A
source's lag is compared with --age-warn and --age-crit. A scheduled event ages from its due time.
Faults that other programs caused in the outbox table are reported too, and are critical if they hold up or lose events.

Exit status: 0 ok, 1 warning, 2 critical, 3 unknown (the store can't be asked, or wrong usage).

Examples:
  waybill check --store sqlite:events.db
  waybill check --store sqlite:events.db --backlog-warn 1000 --backlog-crit 10000 --age-warn 1m --age-crit 10m
  waybill check --store sqlite:events.db --dead-warn 1 --dead-crit 50 --json)";

struct CheckArguments {
  CheckOptions options;
  std::string relay_address;
};

CheckReport get_check_report(const CheckArguments& arguments, const Session& session) {
#ifdef WAYBILL_WITH_SERVE
  if (!arguments.relay_address.empty()) return ask_relay_to_check(arguments.relay_address, arguments.options);
#endif
  const auto store = session.open(OpenMode::read_only);
  if (store->store_traits().is_in_memory)
    throw ConfigError(
        "a store in memory belongs to one process, so this one is empty; give that relay --listen, and ask it with "
        "--at");
  return check_health(*store, arguments.options, session);
}

}  // namespace

Action define_check(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<CheckArguments>();
  arguments->options.for_each_threshold([&]<class Value>(const char* name, Value& value, const char* help) {
    if constexpr (std::is_same_v<Value, Duration>)
      add_duration(app, std::string{"--"} + name, value, help);
    else
      add_count(app, std::string{"--"} + name, value, help);
  });
#ifdef WAYBILL_WITH_SERVE
  ignore_global_settings(*app.add_option("--at", arguments->relay_address,
                                         "ask the relay whose --listen is this address, instead of opening a store")
                              ->type_name("ADDRESS"));
#endif
  app.footer(kCheckExamples);
  return [arguments, &session] {
    arguments->options.json = session.common.json;
    const CheckReport report = get_check_report(*arguments, session);
    session.common.json ? print_json_line(report.line) : print_line(report.line);
    return report.exit_status;
  };
}

}  // namespace waybill::cli
