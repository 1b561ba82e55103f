// `waybill list`: the events that match, a page at a time.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "failure_groups.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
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

constexpr std::size_t kPageRows = 500;
constexpr std::size_t kPayloadRows = 25;  ///< a server sends them all, whatever their size
constexpr std::size_t kListedBytes = 4U << 20;

struct ListOptions {
  FilterOptions filter;
  std::size_t limit{100};
  std::string after;
  std::optional<std::string> group_by{};
  bool newest{false};
  bool no_payload{false};
};

std::string status_text(const Event& event) {
  std::string text{to_string(event.publish_status)};
  if (is_dead(event)) text += " (dead)";
  return text;
}

class Lister {
 public:
  Lister(const ListOptions& options, const Session& session) : options_(options), session_(session) {}

  int run() {
    const auto repository = session_.open(OpenMode::read_only);
    const Search search = options_.filter.search(*repository);
    Page page;
    page.payloads = session_.common.json && !options_.no_payload;
    page.newest_first = options_.newest;
    page.max_bytes = kListedBytes;
    if (!options_.after.empty()) page.after_id = static_cast<std::int64_t>(std::stoull(options_.after));
    std::size_t left = options_.limit == 0 ? SIZE_MAX : options_.limit;
    bool more = true;
    bool any = false;
    while (left > 0 && more) {
      page.limit = std::min(page.payloads ? kPayloadRows : kPageRows, left);
      const FoundEvents found = find_events(*repository, search, page);
      if (!found.events.empty()) show(found.events);
      any = any || !found.events.empty();
      more = found.next.has_value();
      left -= found.events.size();
      page.after_id = found.next;
    }
    if (!session_.common.json) table_.print();
    if (const std::string advice = options_.filter.advice(); !any && !advice.empty() && !session_.common.json)
      session_.tell("list: " + advice);
    if (more && left == 0)
      session_.tell("list: there may be more: --after " + std::to_string(static_cast<std::uint64_t>(*page.after_id)) +
                    " shows the next ones");
    return kDone;
  }

 private:
  void show(const std::vector<Event>& events) {
    for (const Event& event : events) {
      if (session_.common.json)
        print_json_line(to_json(event, !options_.no_payload));
      else
        table_.add({std::to_string(static_cast<std::uint64_t>(event.id)), shown_number(event.event_no),
                    status_text(event), std::to_string(event.retry_count), event.event_type,
                    event.aggregate_type + "/" + event.aggregate_id,
                    event.publish_channel + ":" + event.topic.value_or(""), format_short(event.create_time),
                    event.fail_reason.value_or("")});
    }
    if (!session_.common.json) table_.print();
  }

  const ListOptions& options_;
  const Session& session_;
  Table table_{{{"ID", 0, true},
                {"EVENT NO", 0},
                {"STATUS", 0},
                {"FAILED", 0, true},
                {"TYPE", 30},
                {"AGGREGATE", 40},
                {"DESTINATION", 30},
                {"CREATED", 0},
                {"REASON", 50}}};
};

std::string group_cell(const GroupValues& values) {
  std::string text;
  for (const std::string& value : values.some) text.append(text.empty() ? "" : ", ").append(value);
  return values.more ? text + ", …" : text;
}

int list_groups(const ListOptions& options, GroupBy by, const Session& session) {
  const auto store = session.open(OpenMode::read_only);
  const FailureGroups found =
      group_failures(*store, options.filter.search(*store), by, options.limit == 0 ? SIZE_MAX : options.limit);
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
      print_json_line(group_json(group).dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
    else
      table.add({group.id, std::to_string(group.count), group.dead ? "dead" : "failed", format_short(group.first),
                 format_short(group.last), group_cell(group.types), group_cell(group.destinations),
                 group_cell(group.reasons)});
  }
  if (!session.common.json) table.print();
  if (found.others > 0) session.tell("list: events in other groups: " + std::to_string(found.others));
  return kDone;
}

std::string check_id(const std::string& text) {
  std::uint64_t id = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), id);
  return error == std::errc{} && end == text.data() + text.size() ? "" : "'" + text + "' is no id of an event";
}

}  // namespace

Action define_list(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ListOptions>();
  add_filter_options(app, options->filter);
  add_count(app, "--limit", options->limit, "at most so many events; 0: all of them");
  app.add_option("--after", options->after, "go on behind the event with this id")->type_name("ID")->check(check_id);
  app.add_flag("--newest", options->newest, "newest first");
  app.add_flag("--no-payload", options->no_payload, "with --json: leave event_payload out");
  app.add_option_function<std::string>(
         "--group-by", [options](const std::string& text) { options->group_by = text; },
         "count failed events by reason, type, destination or several of them")
      ->type_name("FIELDS")
      ->excludes("--after", "--newest");
  app.footer(kListExamples);
  return [options, &session] {
    if (options->group_by) return list_groups(*options, GroupBy::parse(*options->group_by), session);
    return Lister{*options, session}.run();
  };
}

}  // namespace waybill::cli
