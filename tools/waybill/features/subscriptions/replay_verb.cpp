// `waybill replay`: past events go to one subscription again.

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "config/filter.hpp"
#include "features/subscriptions/subscriptions_verb.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "waybill/transports/subscription_manager.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kReplayExamples =
    R"(Queues the events that match both your filter flags and the subscription's own filter, whether or not they were
delivered to it before; relays deliver them. No other subscription or route sees them again. Archived events are not
replayed. --status tests the status of an event's delivery to this subscription, not that of the event.

Exit status: 1 when there is no such subscription.

Examples:
  waybill replay billing --store sqlite:events.db --since 2h
  waybill replay billing --store sqlite:events.db --since 2026-11-30 --until 2026-12-01 --type ORDER_PAID --dry-run
  waybill replay billing --store sqlite:events.db --event-no ORDER-4711-PAID)";

struct ReplayOptions {
  std::string name;
  FilterOptions filter;
  bool all{false};
  bool dry_run{false};
};

int run_replay(const ReplayOptions& options, const Session& session) {
  if (!options.filter.has_event_filter() && !options.all)
    throw ConfigError("which events? Give --since TIME or another filter, or --all for every one that is kept");
  const auto store = session.open(options.dry_run ? OpenMode::read_only : OpenMode::read_write);
  const Subscription subscription = subscription_named(*store, options.name);
  const std::size_t count =
      replay_events(*store, subscription, {.search = options.filter.to_search(*store), .dry_run = options.dry_run});
  if (session.common.json) {
    print_line(object_text({{"queued", count}, {"dry_run", options.dry_run}}));
    return kDone;
  }
  print_line(counted(count, "event") + (options.dry_run ? " would be" : "") + " queued for " + subscription.name +
             (subscription.paused ? ", which is paused" : ""));
  if (count == 0) options.filter.suggest_like_flag(session, "replay");
  return kDone;
}

}  // namespace

Action define_replay(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ReplayOptions>();
  app.add_option("NAME", options->name, "the subscription")->required();
  add_filter_options(app, options->filter);
  app.remove_option(app.get_option("--subscription"));
  app.add_flag("--all", options->all, "select all events; required when no filter is given");
  app.add_flag("--dry-run", options->dry_run, "only count the events; change nothing");
  app.footer(kReplayExamples);
  return [options, &session] { return run_replay(*options, session); };
}

}  // namespace waybill::cli
