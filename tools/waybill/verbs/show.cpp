// `waybill show`: one event, and what happens to it next.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>

#include "config/command_line.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "subscriptions/report.hpp"
#include "verbs/control.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/detail/route_commands.hpp"
#include "waybill/json.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/quoting.hpp"
#include "waybill/wait.hpp"
#include "waybill/write_once.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kShowExamples = R"(Exit status: 1 when there is no such event.

Examples:
  waybill show --store sqlite:events.db ORDER-4711-PAID
  waybill show --store sqlite:events.db ORDER-4711-PAID --payload
  waybill show --store sqlite:events.db ORDER-4711-PAID --json | jq .fail_reason)";

struct ShowOptions {
  std::string event_no;
  bool payload{false};
};

std::string times(std::int32_t count) { return std::to_string(count) + (count == 1 ? " time" : " times"); }

std::string in_progress_sentence(const Event& event, Timestamp now) {
  const std::string owner = event.locked_by.value_or("?");
  if (!event.lock_until.has_value() || *event.lock_until > now)
    return "in progress: " + owner + " is delivering it and holds it until " +
           (event.lock_until ? format_time(*event.lock_until) : "an unknown time");
  return "in progress, but the lease of " + owner + " ran out at " + format_time(*event.lock_until) +
         ": the next relay takes it back, which counts as a failure, and tries again";
}

std::string failed_sentence(const Event& event, Timestamp now, const Session& session) {
  const std::string count = std::to_string(event.retry_count) + " of " + times(event.max_retry_count);
  if (!is_dead(event)) {
    return "failed " + count + ", next attempt at " + format_time(*event.next_retry_time) +
           (is_due(event, now) ? " (due now)" : "");
  }
  const std::string why = event.retry_count >= event.max_retry_count
                              ? "failed " + count + ", the budget is used up"
                              : "the destination refused it for good (failed " + count + ")";
  return "dead: " + why + "; `" + command_for(session, "retry") + " " + shell_operand(event.event_no) +
         "` gives it a fresh start, `waybill cancel` gives it up";
}

std::string ahead_sentence(const Event& event, Duration length) {
  const std::string after =
      format_age(std::chrono::ceil<std::chrono::seconds>(length)) + " after a relay has seen that";
  if (event.publish_status == Status::in_progress)
    return "in progress: the lease of " + event.locked_by.value_or("?") +
           " began in the future, so the clock was set back; it runs out " + after;
  return std::string{to_string(event.publish_status)} +
         ": its wait began in the future, so the clock was set back; it is due " + after;
}

/// Says where the event is for its route, and what happens next.
std::string whereabouts(const Event& event, Timestamp now, const Session& session) {
  if (const auto length = length_if_ahead(event, now)) return ahead_sentence(event, *length);
  const std::string archived = event.archived ? "; moved to the archive" : "";
  switch (event.publish_status) {
    case Status::pending:
      if (!is_due(event, now)) return "pending: not due before " + format_time(*event.next_retry_time);
      return "pending: due now, the next relay with a route for " + event.publish_channel + ":" +
             event.topic.value_or("") + " takes it";
    case Status::in_progress:
      return in_progress_sentence(event, now);
    case Status::succeeded:
      return "succeeded: delivered at " + (event.published_time ? format_time(*event.published_time) : "?") +
             (event.retry_count > 0 ? " after it had failed " + times(event.retry_count) : "") + archived;
    case Status::failed:
      return failed_sentence(event, now, session);
    case Status::cancelled:
      break;
  }
  return "cancelled: never delivered from here on" + archived;
}

/// Says where a delivered event went, or why the route of one that waits takes nothing now.
std::string route_remark(const Event& event, bool waits, IEventQueries& store, const TransportRegistry& transports) {
  if (!waits && event.publish_status != Status::succeeded) return {};
  const auto routes = saved_routes(store).value_or(std::vector<RouteState>{});
  const std::size_t place = first_match(routes, event.publish_channel, event.topic);
  if (place == routes.size()) return {};
  const RouteState& route = routes[place];
  if (waits && route.paused) return "; but the route is " + pause_text(*route.paused);
  if (waits)
    return route.destination.down_since ? "; but " + route.name + " is down: " + route.destination.last_error : "";
  const std::string url = route.name.substr(route.pattern.to_string().size() + 1);
  const auto transport = transports.entries().find(url.substr(0, url.find(':')));
  return "; such events go to " + url +
         (transport == transports.entries().end() ? "" : " (" + transport->second.help + ")");
}

/// Says what is true of the event as a whole, which its route alone does not tell.
std::string outlook(const Event& event, IEventRepository& store, const Session& session) {
  const std::optional<Timestamp> recorded = recorded_delivery(store, event);
  bool waits = !recorded &&
               (event.publish_status == Status::pending || (event.publish_status == Status::failed && !is_dead(event)));
  const std::string route =
      recorded ? "delivered at " + format_time(*recorded) +
                     "; its row is not written yet, and says pending until a relay writes it"
               : whereabouts(event, store.now(), session) + route_remark(event, waits, store, session.transports);
  std::string missing;
  if constexpr (kWithSubscriptions) {
    for (const Delivery& one : deliveries_of_event(store, event).deliveries) {
      if (one.state == Delivery::State::delivered) continue;
      missing += (missing.empty() ? "" : ", ") + one.subscription + " (" + std::string{to_string(one.state)} + ")";
      waits = waits || one.state == Delivery::State::waiting || one.state == Delivery::State::behind ||
              one.state == Delivery::State::retrying;
    }
  }
  std::string text = printable_line(route);
  if (!missing.empty() && (recorded || event.publish_status == Status::succeeded))
    text = "not delivered to " + missing + "\nfor its route, it " + (recorded ? "was " : "has ") + text;
  return waits && !is_relay_listed(store) ? text + "; " + kNoRelayListed : text;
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

/// The codec names the columns; one place knows them all.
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

std::string payload_in_words(const std::string& payload) {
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
    session.complain("show", "no event '" + options.event_no + "' in " + session.store_name());
    return kFailed;
  }
  if (session.common.json) {
    std::string line = to_json(*event);
    if (const std::optional<Timestamp> recorded = recorded_delivery(*repository, *event))
      line.insert(line.size() - 1, R"(,"recorded_delivery":")" + format_time(*recorded) + '"');
    if constexpr (kWithSubscriptions) add_deliveries(*repository, *event, line);
    print_json_line(line);
    return kDone;
  }
  print_columns(*event);
  if (options.payload)
    print_field("event_payload", to_payload_line(*event));
  else
    print_field("event_payload", payload_in_words(event->event_payload) + ", --payload shows it");
  const std::vector<Attempt> attempts = repository->attempts(event->id);
  if (!attempts.empty()) print_line("\nfailed deliveries");
  for (const Attempt& attempt : attempts) print_line("  " + printable_line(attempt_line(attempt)));
  print_line("\n" + outlook(*event, *repository, session));
  if constexpr (kWithSubscriptions) print_deliveries(*repository, *event, session);
  return kDone;
}

}  // namespace

Action define_show(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ShowOptions>();
  app.add_option("EVENT_NO", options->event_no, "the event's number")->required();
  app.add_flag("--payload", options->payload, "the payload too");
  app.footer(kShowExamples);
  return [options, &session] { return run(*options, session); };
}

}  // namespace waybill::cli
