// `waybill reconcile`: names the events that were delivered, but are not in a consumer's inbox or a Kafka topic.

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/backends/inbox_arrivals.hpp"
#include "waybill/reconcile.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/topic_arrivals.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kReconcileExamples =
    R"(Looks for the number of each delivered event, archived or not, in a consumer's inbox or in a Kafka topic. It only
reads that other side. An event is expected there if its route's URL names the topic, or if another event of the same
topic and type has arrived. To expect others too, select what the other side gets with --route, --subscription, --topic
or --type.

Output: the missing events, and then the counts. With --json, each of them is an object on a line of its own.

Exit status: 0 when nothing is missing, 3 when events are missing (also with --send-again), 4 when nothing or not
everything could be judged.

Examples:
  waybill reconcile --store sqlite:events.db --against postgres://audit@db/billing --consumer billing --since 24h
  waybill reconcile --store sqlite:events.db --consumer mailer --type ORDER_PAID --kept-for 30d --send-again
  waybill reconcile --store sqlite:events.db --against kafka://kafka:9092/orders --topic orders
  waybill reconcile --store sqlite:events.db --against 'kafka://kafka:9092/orders?number={key}' --include-undelivered)";

constexpr int kExitStatusInconclusive = 4;
constexpr std::size_t kRowsPrintedAtOnce = 500;

struct ReconcileOptions {
  FilterOptions filter;
  ReconcileRequest request;
  std::string receiver_url;
  std::string consumer;
  std::string receiver_retention;
  std::size_t limit{100};
};

std::optional<Duration> parse_receiver_retention(const std::string& text) {
  return text == "forever" ? Duration::max() : parse_duration(text);
}

std::string check_receiver_retention(const std::string& text) {
  return parse_receiver_retention(text) ? "" : "'" + text + "' is neither a duration, such as 30d, nor forever";
}

std::unique_ptr<IArrivals> open_receiver_records(const ReconcileOptions& options, const Session& session) {
  const Url url = options.receiver_url.empty() ? session.store_url() : Url::parse(options.receiver_url);
  if (url.scheme == "kafka" || brokers::find_broker(url.scheme) != nullptr) {
    if (!options.consumer.empty()) throw ConfigError("--consumer is a name in an inbox; a topic has none");
    return open_topic_arrivals(url);
  }
  if (options.consumer.empty())
    throw ConfigError("compare with what? Give --consumer NAME for an inbox, or --against kafka://HOST/TOPIC");
  return open_inbox_arrivals(url, options.consumer);
}

std::string missing_json(const MissingEvent& event) {
  return object_text({{"id", std::to_string(static_cast<std::uint64_t>(event.id))},
                      {"event_no", event.event_no},
                      {"event_type", event.event_type},
                      {"time", event.time},
                      {"archived", event.archived}});
}

void print_reconciliation(const Reconciliation& result, const ReconcileOptions& options, const Session& session) {
  const std::string verdict{to_string(result.verdict)};
  if (session.common.json)
    return print_json_line(object_text({{"verdict", verdict},
                                        {"arrived", result.arrived},
                                        {"missing", result.missing},
                                        {"too_recent", result.too_recent},
                                        {"too_old", result.too_old},
                                        {"undelivered", result.undelivered},
                                        {"elsewhere", result.elsewhere},
                                        {"uncertain", result.uncertain},
                                        {"purged", result.purged},
                                        {"sent_again", result.sent_again},
                                        {"notes", result.notes}}));
  print_line(verdict + ": " + std::to_string(result.arrived) + " arrived, " + std::to_string(result.missing) +
             " missing, " + std::to_string(result.too_recent) + " too recent, " + std::to_string(result.too_old) +
             " too old, " + std::to_string(result.undelivered) + " undelivered");
  if (options.request.send_again) print_line(counted(result.sent_again, "event") + " queued");
  for (const std::string& note : result.notes) print_line(safe_text(note));
}

int run_reconcile(const ReconcileOptions& options, const Session& session) {
  ReconcileRequest request = options.request;
  const auto store = session.open(request.send_again ? OpenMode::read_write : OpenMode::read_only);
  request.search = options.filter.to_search(*store);
  request.routes = session.common.routes;
  if (!options.receiver_retention.empty()) request.kept_for = parse_receiver_retention(options.receiver_retention);
  Table table{{{"MISSING", 0}, {"TYPE", 30}, {"SENT", 0}}};
  std::size_t shown = 0;
  request.on_missing = [&](const MissingEvent& event) {
    if (options.limit != 0 && shown == options.limit) return;
    ++shown;
    if (session.common.json) return print_json_line(missing_json(event));
    table.add({shown_number(event.event_no), event.event_type,
               (event.time ? format_short(*event.time) : "") + (event.archived ? " (archived)" : "")});
    if (shown % kRowsPrintedAtOnce == 0) table.print();
  };
  const Reconciliation result = reconcile(*store, *open_receiver_records(options, session), request);
  if (shown > 0 && !session.common.json) table.print();
  print_reconciliation(result, options, session);
  if (shown < result.missing) session.tell("reconcile: --limit 0 names all missing events");
  if (result.verdict == Reconciliation::Verdict::inconclusive) return kExitStatusInconclusive;
  return result.verdict == Reconciliation::Verdict::complete ? kDone : kNotAccepted;
}

}  // namespace

Action define_reconcile(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ReconcileOptions>();
  ReconcileRequest& request = options->request;
  app.add_option("--against", options->receiver_url,
                 "the database that has the inbox, or kafka://HOST/TOPIC; by default the store's own database")
      ->type_name("URL");
  app.add_option("--consumer", options->consumer, "the consumer's name in the inbox")->type_name("NAME");
  add_duration(app, "--grace", request.grace, "an event that was delivered less long ago is too recent to miss");
  app.add_option("--kept-for", options->receiver_retention,
                 "the other side deletes nothing younger than this, such as 30d or forever; by default it is trusted "
                 "only back to its oldest record")
      ->type_name("DURATION")
      ->check(check_receiver_retention);
  app.add_flag("--include-undelivered", request.include_undelivered,
               "also expect the events that Waybill has not delivered, because another program sends them");
  app.add_flag("--send-again", request.send_again, "queue the missing events for their route or subscription");
  add_count(app, "--limit", options->limit, "name at most N missing events; 0: all. Counts and --send-again cover all");
  add_filter_options(app, options->filter);
  for (const char* flag : {"--status", "--deliveries", "--group", "--in-payload"})
    app.remove_option(app.get_option(flag));
  app.footer(kReconcileExamples);
  return [options, &session] { return run_reconcile(*options, session); };
}

}  // namespace waybill::cli
