// The verbs `waybill retry`, `cancel` and `send`, with which an operator changes events, chosen by number or by filter.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "config/guesses.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/health.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRetryExamples =
    R"(Failed events, dead or not, go back to pending: due now, with their count of failed attempts reset. With a filter
and no event numbers, every failed event that matches is retried. The failed deliveries of subscriptions are retried
too, unless you give `--deliveries exclude`.

Exit status: 1 when a given event does not exist or has not failed.

Examples:
  waybill retry --store sqlite:events.db ORDER-4711-PAID
  waybill retry --store sqlite:events.db --status dead --topic 'order.paid' --dry-run
  waybill retry --store sqlite:events.db --reason-like 'HTTP 5??'
  waybill retry --store sqlite:events.db --all)";

constexpr const char* kCancelExamples =
    R"(Pending and failed events are given up: only `waybill send --again` brings them back. Events in progress are
not touched. An event's number also cancels its unfinished deliveries to subscriptions, even if its route is done with
it. If its route has failed, they need --deliveries include. A filter takes deliveries only with --subscription, or
dead ones with --status dead --deliveries include.
Beside a write-once relay, the command may wait 3 seconds, and then tells of events whose delivery had begun.

Exit status: 1 when a given event does not exist or can't be cancelled.

Examples:
  waybill cancel --store sqlite:events.db ORDER-4711-PAID --reason 'order was deleted'
  waybill cancel --store sqlite:events.db --status dead --older-than 30d --dry-run
  waybill cancel --store sqlite:events.db --type ORDER_PAID --aggregate ORDER/4711)";

constexpr const char* kSendExamples =
    R"(Scheduled and failed events become due now, with their count of failed attempts reset. With --again, delivered
and cancelled events go to their route once more, with the same event number. Events of the route `subscriptions:` go to
the subscriptions that had them; to resend to one subscription, use `waybill replay`. A filter without --status takes
only the scheduled events, or with --again only the delivered ones.

Exit status: 1 when a given event does not exist or can't be sent.

Examples:
  waybill send --store sqlite:events.db ORDER-4711-REMINDER
  waybill send --store sqlite:events.db --again ORDER-4711-PAID
  waybill send --store sqlite:events.db --again --topic order.paid --since 3h --until 2h --dry-run)";

/// Describes one of the three verbs.
struct ChangeVerb {
  const char* name;
  const char* past_participle;
  const char* examples;
  ChangeResult (*run)(IEventRepository&, const ChangeRequest&);
};
constexpr ChangeVerb kRetry{"retry", "requeued", kRetryExamples, retry_events};
constexpr ChangeVerb kCancel{"cancel", "cancelled", kCancelExamples, cancel_events};
constexpr ChangeVerb kSend{"send", "queued", kSendExamples, send_events};

std::string deliveries_text(std::size_t count) {
  return std::to_string(count) + (count == 1 ? " delivery" : " deliveries");
}

/// Sums up the events that a filter selected but that could not be changed. `refused` has pairs of event number and
/// reason, and the reasons are all of one kind. For `cancel` it is that a relay had begun to deliver the event.
std::string refusals_text(const decltype(ChangeResult::refused)& refused, const ChangeVerb& change_verb) {
  constexpr std::size_t kMaxEventsNamed = 5;
  if (const auto& [number, why] = refused.front(); &change_verb != &kCancel)
    return "warning: left out " + counted(refused.size(), "event") + "; " + shown_number(number) + ": " + why;
  std::string text =
      "warning: too late for " + counted(refused.size(), "event") + " that a relay had taken, and that may arrive:";
  for (const auto& [number, why] : std::span(refused).first(std::min(refused.size(), kMaxEventsNamed)))
    text += ' ' + shown_number(number);
  return text + (refused.size() > kMaxEventsNamed ? " ..." : "");
}

struct ChangeVerbOptions {
  FilterOptions filter;
  ChangeRequest request;
  bool all{false};
};

int run_change(const ChangeVerbOptions& options, const ChangeVerb& change_verb, const Session& session) {
  ChangeRequest request = options.request;
  if (request.numbers.empty() != (options.filter.has_event_filter() || options.all))
    throw ConfigError(request.numbers.empty()
                          ? "which events? Give event numbers, a filter such as --status dead, or --all for every one"
                          : "give either event numbers or a filter, not both");
  const char* verb = change_verb.name;
  const char* past_participle = change_verb.past_participle;
  const auto store = session.open(request.dry_run ? OpenMode::read_only : OpenMode::read_write);
  request.search = options.filter.to_search(*store);
  // `retry` includes the deliveries of subscriptions by default. `cancel` gives events up, so it has to be told to.
  if (&change_verb == &kRetry) request.search.with_deliveries = true;
  if (::isatty(STDERR_FILENO) == 1 && !session.common.quiet && request.numbers.empty())
    request.progress = [&](std::size_t changed) {
      std::fprintf(stderr, "\r%s: %zu %s\x1b[K\r", verb, changed, past_participle);
    };
  // `deliveries` is the part of `changed` that are deliveries, and `left_out` counts those that matched but were
  // skipped.
  const auto [changed, refused, deliveries, left_out] = change_verb.run(*store, request);
  const bool is_search = request.numbers.empty();
  if (is_search && !refused.empty()) session.complain(verb, refusals_text(refused, change_verb));
  for (const auto& [number, why] : std::span(refused).first(is_search ? 0 : refused.size())) {
    const std::string meant = hint_for_unknown_event(number, *store, verb);
    session.complain(verb, shown_number(number) + ": " + why + (meant.empty() ? "" : "; " + meant));
  }
  if (left_out > 0)
    session.tell(verb + (": left out " + deliveries_text(left_out)) + " of subscriptions" +
                 (is_search ? ", also dead" : "") + "; --deliveries include takes them too");
  else if (changed == 0 && (!is_search || refused.empty()))
    options.filter.suggest_like_flag(session, verb);
  if (&change_verb == &kCancel && is_search && request.search.subscription.empty() && !request.search.routes_only &&
      request.search.filter.dead != true && !session.common.json && has_readable_subscriptions(*store))
    session.tell(
        "cancel: a filter selects events by their own status; deliveries of an event that its route is done "
        "with are cancelled by its number, or with --subscription");
  const std::string answer = object_text({{past_participle, changed},
                                          {"failed", refused.size()},
                                          {"dry_run", request.dry_run},
                                          {"deliveries", deliveries, deliveries > 0},
                                          {"left_out", left_out, left_out > 0}});
  std::string what = counted(changed - deliveries, "event");
  if (deliveries > 0) what = (changed > deliveries ? what + " and " : "") + deliveries_text(deliveries);
  print_line(session.common.json
                 ? answer
                 : what + (request.dry_run ? " would be " : " ") + past_participle +
                       (request.search.subscription.empty() ? "" : " for " + request.search.subscription));
  return refused.empty() || is_search ? kDone : kFailed;
}

Action define_change(CLI::App& app, Session& session, const ChangeVerb& change_verb) {
  const auto options = std::make_shared<ChangeVerbOptions>();
  ChangeRequest& request = options->request;
  add_operands(app, "EVENT_NO", request.numbers, "the event numbers to act on; give these, or else a filter or --all");
  add_filter_options(app, options->filter);
  app.add_flag("--all", options->all,
               "select all events that this command can change; required when no number or filter is given");
  app.add_flag("--dry-run", request.dry_run, "only count the events; change nothing");
  add_count(app, "--batch", request.batch, "events changed in one transaction", {1, 10000});
  if (&change_verb == &kSend) app.add_flag("--again", request.again, "also events that are delivered or cancelled");
  if (&change_verb == &kCancel)
    app.add_option("--reason", request.reason, "the reason to store with each cancelled event or delivery")
        ->type_name("TEXT")
        ->capture_default_str();
  app.footer(change_verb.examples);
  return [options, &change_verb, &session] { return run_change(*options, change_verb, session); };
}

}  // namespace

Action define_retry(CLI::App& app, Session& session) { return define_change(app, session, kRetry); }

Action define_cancel(CLI::App& app, Session& session) { return define_change(app, session, kCancel); }

Action define_send(CLI::App& app, Session& session) { return define_change(app, session, kSend); }

}  // namespace waybill::cli
