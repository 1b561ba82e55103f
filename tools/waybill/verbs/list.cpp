// `waybill list`: the events that match, a page at a time.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>

#include "arguments.hpp"
#include "filter.hpp"
#include "session.hpp"
#include "text.hpp"
#include "verb.hpp"
#include "waybill/codec.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kListExamples =
    R"(Output: a table in UTC, or with --json one object a line with all columns, ids as strings.

Examples:
  waybill list --store sqlite:events.db --status failed --newest
  waybill list --store sqlite:events.db --aggregate ORDER/4711
  waybill list --store sqlite:events.db --status dead --limit 0 --json > dead.ndjson
  waybill list --store sqlite:events.db --status pending --older-than 5m)";

constexpr std::size_t kPageRows = 500;
constexpr std::size_t kPayloadRows = 25;  ///< each may bring a megabyte

struct ListOptions {
  FilterOptions filter;
  std::size_t limit{100};
  std::string after;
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
    const EventFilter filter = options_.filter.filter(*repository);
    Page page;
    page.payloads = session_.common.json && !options_.no_payload;
    page.newest_first = options_.newest;
    if (!options_.after.empty()) page.after_id = static_cast<std::int64_t>(std::stoull(options_.after));
    std::size_t left = options_.limit == 0 ? SIZE_MAX : options_.limit;
    bool more = true;
    while (left > 0 && more) {
      page.limit = std::min(page.payloads ? kPayloadRows : kPageRows, left);
      const std::vector<Event> events = repository->query(filter, page);
      more = events.size() == page.limit;
      if (events.empty()) break;
      show(events);
      left -= events.size();
      page.after_id = events.back().id;
    }
    if (!session_.common.json) table_.print();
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
  app.footer(kListExamples);
  return [options, &session] { return Lister{*options, session}.run(); };
}

}  // namespace waybill::cli
