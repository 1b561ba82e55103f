// `waybill show`: one event, and what happens to it next.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>

#include "config/guesses.hpp"
#include "core/internal/quoting.hpp"
#include "features/health/health_report.hpp"
#include "features/subscriptions/report.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/json.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/write_once.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kShowExamples =
    R"(For an undelivered event, the output ends with why it waits, and what to do about it.

Exit status: 1 when there is no such event.

Examples:
  waybill show --store sqlite:events.db ORDER-4711-PAID
  waybill show --store sqlite:events.db ORDER-4711-PAID --payload
  waybill show --store sqlite:events.db ORDER-4711-PAID --json | jq .fail_reason)";

struct ShowOptions {
  std::string event_no;
  bool payload{false};
};

/// Says what has become of an event that its route is done with. The store does not record where an event was
/// delivered, and today's routes may lead elsewhere, so no destination is named.
std::string final_outcome_text(const Event& event, IEventRepository& store) {
  const std::string archived = event.archived ? "; moved to the archive" : "";
  if (is_cancelled_too_late(store, event))
    return "cancelled too late: a relay had taken it already, so it may have arrived" + archived;
  if (event.publish_status == Status::cancelled) return "cancelled: never delivered from here on" + archived;
  return "succeeded: delivered at " + (event.published_time ? format_time(*event.published_time) : "?") +
         (event.retry_count > 0
              ? " after it had failed " + counted(static_cast<std::uint64_t>(event.retry_count), "time")
              : "") +
         archived;
}

/// Says why no subscription has a delivery of an event of the route `subscriptions:`, which sends nothing itself.
std::string explain_missing_deliveries(const Event& event) {
  if (event.archived)
    return "handed over to the subscriptions, and moved to the archive, which does not tell who got it";
  return "no delivery: its route only hands events over to the subscriptions, and either none wanted it, or those that "
         "did have been removed";
}

/// Prints the event's overall state. If it still waits for its route, that is why, and what to do. If its route only
/// hands events over to subscriptions, their deliveries decide. Otherwise it is the route's outcome, after the
/// subscriptions that don't have the event (`missing`).
void print_route_status(const Event& event, std::vector<Problem> reasons, const std::vector<Delivery>& deliveries,
                        IEventRepository& store, const Session& session) {
  print_line("");
  std::erase_if(reasons, [](const Problem& one) { return one.destination && one.destination->is_subscription; });
  if (!reasons.empty()) {
    const std::string state = is_dead(event) ? "dead" : std::string{to_string(event.publish_status)};
    print_line(printable_line(state + ": " + joined_details(reasons)));
    if (const std::string cures = advice_text(reasons, session); !cures.empty())
      print_line("  -> " + printable_line(cures));
    return;
  }
  std::string missing;
  for (const Delivery& one : deliveries)
    if (one.state != Delivery::State::delivered)
      missing += (missing.empty() ? "" : ", ") + one.subscription + " (" + std::string{to_string(one.state)} + ")";
  if (handover_of(store, event)) {
    if (deliveries.empty()) return print_line(explain_missing_deliveries(event));
    return print_line(missing.empty() ? "succeeded: delivered to " + counted(deliveries.size(), "subscription")
                                      : "not delivered to " + missing);
  }
  const std::string outcome = printable_line(final_outcome_text(event, store));
  if (missing.empty() || event.publish_status == Status::cancelled) return print_line(outcome);
  print_line("not delivered to " + missing);
  print_line((event.publish_status == Status::succeeded ? "for its route, it has " : "for its route, it was ") +
             outcome);
}

std::string attempt_line(const Attempt& attempt) {
  std::string line = format_short(attempt.time) + "  " + std::string{to_string(attempt.outcome)};
  if (attempt.took > Duration{0}) line += " after " + format_duration(attempt.took);
  if (!attempt.route.empty()) line += ", " + attempt.route;
  return line + ": " + attempt.reason;
}

void print_field(std::string_view name, std::string_view value) {
  std::string padded{name};
  padded.resize(std::max<std::size_t>(padded.size(), 18), ' ');
  print_line(padded + printable_line(value));
}

/// Prints the columns that are not null, without the payload. It goes through the event's JSON, so that only the codec
/// has to list the columns.
void print_columns(const Event& event) {
  const std::string columns = to_json(event, false);
  for (const auto& [name, value] : json_fields(columns, SIZE_MAX)) {
    if (name == "event_no")
      print_field(name, shown_number(event.event_no));
    else if (value.starts_with('"'))
      print_field(name, json_unquote(value));
    else if (value != "null")
      print_field(name, value);
  }
}

std::string payload_size_text(const std::string& payload) {
  try {
    if (const auto body = binary_body(payload))
      return counted(body->bytes.size(), "byte") + " of " + body->content_type;
  } catch (const InvalidEvent&) {
    // Plain SQL has written a faulty one, which is shown as the JSON that it is.
  }
  return counted(payload.size(), "byte");
}

int run(const ShowOptions& options, const Session& session) {
  const auto repository = session.open(OpenMode::read_only);
  const auto event = repository->find(options.event_no);
  if (!event) {
    const std::string meant = hint_for_unknown_event(options.event_no, *repository, "list");
    session.complain(
        "show", "no event '" + options.event_no + "' in " + session.store_name() + (meant.empty() ? "" : "; " + meant));
    return kFailed;
  }
  const std::vector<Problem> reasons = explain_event(*repository, *event);
  const EventDeliveries known = deliveries_of_event(*repository, *event);
  if (session.common.json) {
    std::string line = to_json(*event);
    if (is_cancelled_too_late(*repository, *event)) line.insert(line.size() - 1, R"(,"cancelled_too_late":true)");
    add_deliveries(known, reasons, line);
    if (const auto handover = handover_of(*repository, *event)) add_handover(*event, *handover, line);
    add_reasons(reasons, line);
    print_json_line(line);
    return kDone;
  }
  print_columns(*event);
  if (options.payload)
    print_field("event_payload", to_payload_line(*event));
  else
    print_field("event_payload", payload_size_text(event->event_payload) + ", --payload shows it");
  const std::vector<Attempt> attempts = repository->attempts(event->id);
  if (!attempts.empty()) print_line("\nfailed deliveries");
  for (const Attempt& attempt : attempts) print_line("  " + printable_line(attempt_line(attempt)));
  print_route_status(*event, reasons, known.deliveries, *repository, session);
  print_deliveries(known, reasons, session);
  return kDone;
}

}  // namespace

Action define_show(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ShowOptions>();
  app.add_option("EVENT_NO", options->event_no, "the event's number")->required();
  app.add_flag("--payload", options->payload, "also print the payload");
  app.footer(kShowExamples);
  return [options, &session] { return run(*options, session); };
}

}  // namespace waybill::cli
