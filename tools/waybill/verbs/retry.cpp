// `waybill retry` and `waybill cancel`: what an operator does by hand, by number or filter.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRetryExamples =
    R"(Failed events, dead or not, go back to pending: due now, with a fresh budget. With a filter and without numbers
every failed event that matches.

Exit status: 1 when one of the numbers is not there or not failed.

Examples:
  waybill retry --store sqlite:events.db ORDER-4711-PAID
  waybill retry --store sqlite:events.db --status dead --topic 'order.paid' --dry-run
  waybill retry --store sqlite:events.db --reason-like 'HTTP 5??'
  waybill retry --store sqlite:events.db --all)";

constexpr const char* kCancelExamples =
    R"(Pending and failed events are given up for good: nothing leaves the state cancelled. Events in progress are
not touched.

Exit status: 1 when one of the numbers is not there or can't be cancelled.

Examples:
  waybill cancel --store sqlite:events.db ORDER-4711-PAID --reason 'order was deleted'
  waybill cancel --store sqlite:events.db --status dead --older-than 30d --dry-run
  waybill cancel --store sqlite:events.db --type ORDER_PAID --aggregate ORDER/4711)";

struct ManualOptions {
  FilterOptions filter;
  ChangeRequest request;
  bool all{false};
};

int run_change(const ManualOptions& options, bool cancels, const Session& session) {
  ChangeRequest request = options.request;
  if (request.numbers.empty() != (options.filter.any() || options.all))
    throw ConfigError(request.numbers.empty()
                          ? "which events? Give event numbers, a filter such as --status dead, or --all for every one"
                          : "give either event numbers or a filter, not both");
  const char* verb = cancels ? "cancel" : "retry";
  const char* done = cancels ? "cancelled" : "requeued";
  const auto store = session.open(request.dry_run ? OpenMode::read_only : OpenMode::read_write);
  request.search = options.filter.search(*store);
  if (::isatty(STDERR_FILENO) == 1 && !session.common.quiet && request.numbers.empty())
    request.progress = [&](std::size_t changed) { std::fprintf(stderr, "\r%s: %zu %s\x1b[K\r", verb, changed, done); };
  const auto [changed, refused] = cancels ? cancel_events(*store, request) : retry_events(*store, request);
  for (const auto& [number, why] : refused) session.complain(verb, shown_number(number) + ": " + why);
  if (changed == 0) options.filter.advise(session, verb);
  if (session.common.json)
    print_line(
        nlohmann::ordered_json{{done, changed}, {"failed", refused.size()}, {"dry_run", request.dry_run}}.dump());
  else
    print_line(counted(changed, "event") + (request.dry_run ? " would be " : " ") + done +
               (request.search.subscription.empty() ? "" : " for " + request.search.subscription));
  return refused.empty() ? kDone : kFailed;
}

Action define_change(CLI::App& app, Session& session, bool cancels) {
  const auto options = std::make_shared<ManualOptions>();
  ChangeRequest& request = options->request;
  add_operands(app, "EVENT_NO", request.numbers, "numbers of events");
  add_filter_options(app, options->filter);
  app.add_flag("--all", options->all, "every event, when no number or filter is given");
  app.add_flag("--dry-run", request.dry_run, "only say how many");
  add_count(app, "--batch", request.batch, "events changed in one transaction", {1, 10000});
  if (cancels)
    app.add_option("--reason", request.reason, "kept with what is cancelled")->type_name("TEXT")->capture_default_str();
  app.footer(cancels ? kCancelExamples : kRetryExamples);
  return [options, cancels, &session] { return run_change(*options, cancels, session); };
}

}  // namespace

Action define_retry(CLI::App& app, Session& session) { return define_change(app, session, false); }

Action define_cancel(CLI::App& app, Session& session) { return define_change(app, session, true); }

}  // namespace waybill::cli
