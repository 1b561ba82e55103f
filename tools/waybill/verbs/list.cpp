// `waybill list`: the events that match, a page at a time.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "core/internal/text.hpp"
#include "output/page_size.hpp"
#include "output/route_json.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verbs/control.hpp"
#include "waybill/codec.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kListExamples =
    R"(Output: a table in UTC, or with --json one object a line with all columns, ids as strings.

Examples:
  waybill list --store sqlite:events.db --status failed --newest
  waybill list --store sqlite:events.db --status dead --group-by reason,destination
  waybill list --store sqlite:events.db --topic-like 'order.*' --reason-like timeout
  waybill list --store sqlite:events.db --aggregate ORDER/4711
  waybill list --store sqlite:events.db --status dead --limit 0 --json > dead.ndjson
  waybill list --store sqlite:events.db --status pending --older-than 5m)";

constexpr std::size_t kRowsPerPage = 500;
constexpr std::size_t kMaxBytesPerPage = 4U << 20;

struct ListOptions {
  FilterOptions filter;
  std::size_t limit{100};
  std::string after_id;
  std::optional<std::string> group_by{};
  bool newest_first{false};
  bool no_payload{false};
};

/// Returns the text of the column STATUS. An event that the route `subscriptions:` has handed over has succeeded as far
/// as its row tells, so until all its deliveries have arrived their counts are shown instead. A dead event is shown
/// with the subscriptions for which it is dead, if any.
std::string status_cell(const FoundEvents& found, const Event& event) {
  if (const auto its = found.handovers.find(event.id);
      its != found.handovers.end() && its->second.state() != "delivered")
    return "handed over (" + its->second.text() + ")";
  std::string names;
  if (const auto dead_for = found.dead_for.find(event.id); dead_for != found.dead_for.end())
    for (const std::string& name : dead_for->second) names.append(names.empty() ? " for " : ", ").append(name);
  return std::string{to_string(event.publish_status)} + (is_dead(event) ? " (dead" + names + ")" : "");
}

int list_events(const ListOptions& options, const Session& session) {
  const auto store = session.open(OpenMode::read_only);
  Search search = options.filter.to_search(*store);
  search.with_deliveries = true;
  Table table{{{"ID", 0, true},
               {"EVENT NO", 0},
               {"STATUS", 0},
               {"FAILED", 0, true},
               {"TYPE", 30},
               {"AGGREGATE", 40},
               {"DESTINATION", 30},
               {"CREATED", 0},
               {"REASON", 50}}};
  Page page{0, options.newest_first, {}, session.common.json && !options.no_payload, kMaxBytesPerPage};
  if (!options.after_id.empty()) page.after_id = static_cast<std::int64_t>(std::stoull(options.after_id));
  const std::size_t limit = options.limit == 0 ? SIZE_MAX : options.limit;
  std::size_t shown = 0;
  FoundEvents found;
  do {
    page.limit = std::min(page.payloads ? next_events_with_payloads(found.events, kMaxBytesPerPage) : kRowsPerPage,
                          limit - shown);
    found = {};
    found = find_events(*store, search, page);
    for (const Event& event : found.events) {
      if (session.common.json) {
        std::string line = to_json(event, !options.no_payload);
        add_found_deliveries(found, event, line);
        print_json_line(line);
        continue;
      }
      table.add({std::to_string(static_cast<std::uint64_t>(event.id)), shown_number(event.event_no),
                 status_cell(found, event), std::to_string(event.retry_count), event.event_type,
                 event.aggregate_type + "/" + event.aggregate_id,
                 event.publish_channel + ":" + event.topic.value_or(""), format_short(event.create_time),
                 event.fail_reason.value_or("")});
    }
    // Each page is printed as it comes. A page may be empty and yet not the last, if the search has read many rows.
    if (!session.common.json && (!found.events.empty() || !found.next)) table.print();
    shown += found.events.size();
    page.after_id = found.next;
  } while (page.after_id && shown < limit);
  if (shown == 0) options.filter.suggest_like_flag(session, "list");
  if (page.after_id)
    session.tell("list: there may be more: --after " + std::to_string(static_cast<std::uint64_t>(*page.after_id)) +
                 " shows the next ones");
  return kDone;
}

std::string group_cell(const GroupValues& values) {
  std::string text;
  for (const std::string& value : values.some) text.append(text.empty() ? "" : ", ").append(value);
  return values.more ? text + ", …" : text;
}

int list_groups(const ListOptions& options, GroupBy by, const Session& session) {
  const auto store = session.open(OpenMode::read_only);
  const FailureGroups found =
      group_failures(*store, options.filter.to_search(*store), by, options.limit == 0 ? SIZE_MAX : options.limit);
  Table table{{{"GROUP", 0},
               {"EVENTS", 0, true},
               {"STATUS", 0},
               {"FIRST", 0},
               {"LAST", 0},
               {"TYPE", 30},
               {"DESTINATION", 40},
               {"REASON", 120}}};
  for (const FailureGroup& group : found.groups) {
    if (session.common.json)
      print_json_line(json_text(failure_group_json(group)));
    else
      table.add({group.id, std::to_string(group.count), group.dead ? "dead" : "failed", format_short(group.first),
                 format_short(group.last), group_cell(group.types), group_cell(group.destinations),
                 group_cell(group.reasons)});
  }
  if (!session.common.json) table.print();
  if (found.others > 0) session.tell("list: events in other groups: " + std::to_string(found.others));
  const auto waits = [](const FailureGroup& group) { return !group.dead; };
  if (std::any_of(found.groups.begin(), found.groups.end(), waits) && !is_relay_listed(*store))
    session.tell(std::string{"list: failures wait for their next attempt, but "} + kNoRelayListedAdvice);
  return kDone;
}

std::string check_id(const std::string& text) {
  return detail::parse_number<std::uint64_t>(text) ? "" : "'" + text + "' is not the id of an event";
}

}  // namespace

Action define_list(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ListOptions>();
  add_filter_options(app, options->filter);
  add_count(app, "--limit", options->limit, "list at most N events; 0: all events");
  app.add_option("--after", options->after_id,
                 "continue after the event with this id, from the first column of the previous output")
      ->type_name("ID")
      ->check(check_id);
  app.add_flag("--newest", options->newest_first, "newest first");
  app.add_flag("--no-payload", options->no_payload, "with --json: leave event_payload out");
  app.add_option_function<std::string>(
         "--group-by", [options](const std::string& text) { options->group_by = text; },
         "count failed events and deliveries by reason, type, destination or several of them")
      ->type_name("FIELDS")
      ->excludes("--after", "--newest");
  app.footer(kListExamples);
  return [options, &session] {
    if (options->group_by) return list_groups(*options, GroupBy::parse(*options->group_by), session);
    return list_events(*options, session);
  };
}

}  // namespace waybill::cli
