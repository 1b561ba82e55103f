#include "config/filter.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "config/arguments.hpp"
#include "output/text.hpp"
#include "subscriptions/built_in.hpp"
#include "subscriptions/manager.hpp"
#include "waybill/options.hpp"

namespace waybill::cli {
namespace {

constexpr std::array<const char*, 4> kConditions{"dead", "due", "expired", "waiting"};

/// `--topic "$UNSET"` must not widen a `cancel` to every topic.
std::string not_empty(const std::string& text) { return text.empty() ? "must not be empty" : ""; }

std::optional<std::string> given(const std::string& text) {
  return text.empty() ? std::nullopt : std::optional<std::string>{text};
}

std::vector<std::string> status_names() {
  std::vector<std::string> names;
  for (const Status status : kAllStatuses) names.emplace_back(to_string(status));
  names.insert(names.end(), kConditions.begin(), kConditions.end());
  return names;
}

/// Also as `list` and the dashboard write it.
std::string status_name(std::string_view text) {
  std::string name = folded(text);
  if (name == "in progress" || name == "in-progress") return "in_progress";
  if (name == "canceled") return "cancelled";
  if (name == "failed (dead)") return "dead";
  const std::vector<std::string> known = status_names();
  if (std::find(known.begin(), known.end(), name) == known.end())
    throw ConfigError("there is no '" + std::string{text} + "'; " + name_advice(name, known));
  return name;
}

/// Its description is what help and completion take the values from.
CLI::Validator status_validator() {
  const auto check = [](const std::string& text) -> std::string {
    try {
      EventFilter filter;
      apply_statuses({text}, filter);
      return {};
    } catch (const ConfigError& error) {
      return error.what();
    }
  };
  return {check, CLI::IsMember(status_names()).get_description()};
}

/// The type ends at `slash`; npos: there is no id.
void split_aggregate(const std::string& text, std::size_t slash, EventFilter& filter) {
  filter.aggregate_type = text.substr(0, slash);
  if (slash != std::string::npos) filter.aggregate_id = text.substr(slash + 1);
}

std::size_t end_of_aggregate_type(const std::string& text, IEventQueries& store) {
  constexpr int kMostTries = 8;  // each may read the whole table
  const std::size_t first = text.find('/');
  if (first == std::string::npos) return first;
  const Page one{.limit = 1, .newest_first = true, .after_id = {}, .payloads = false};
  std::size_t slash = first;
  for (int tries = 0; tries < kMostTries; ++tries, slash = text.find('/', slash + 1)) {
    EventFilter reading;
    split_aggregate(text, slash, reading);
    if (!store.query(reading, one).empty()) return slash;
    if (slash == std::string::npos) break;
  }
  return first;
}

}  // namespace

std::vector<std::string_view> comma_parts(std::string_view text) {
  std::vector<std::string_view> parts;
  for (std::size_t begin = 0; begin <= text.size(); begin += parts.back().size() + 1)
    parts.push_back(text.substr(begin, text.find(',', begin) - begin));
  return parts;
}

std::string name_advice(std::string_view name, const std::vector<std::string>& known) {
  if (known.empty()) return "none is known here";
  if (const std::string near = nearest_name(name, known); !near.empty()) return "did you mean '" + near + "'?";
  std::string text = "say one of ";
  for (const std::string& one : known) text += (&one == &known.front() ? "" : ", ") + one;
  return text;
}

void apply_aggregate(const std::string& text, IEventQueries& store, EventFilter& filter) {
  if (filter.aggregate_type || filter.aggregate_id)
    throw ConfigError("say either the aggregate, or its type and id, not both");
  split_aggregate(text, end_of_aggregate_type(text, store), filter);
}

void apply_subscription(const std::string& name, IEventRepository& store, Search& search) {
  if constexpr (kWithSubscriptions) {
    if (!search.subscription.empty()) throw ConfigError("say the subscription once");
    try {
      return search.set_subscription(subscription_named(store, name).name);
    } catch (const SubscriptionRefusal& refusal) {
      throw ConfigError(refusal.what());
    }
  }
  throw ConfigError("this build has no subscriptions");
}

void apply_statuses(const std::vector<std::string>& texts, EventFilter& filter) {
  std::set<std::string> names;
  for (const std::string_view text : texts)
    for (const std::string_view part : comma_parts(text)) names.insert(status_name(part));
  for (const std::string& name : names) {
    if (const auto status = parse_status(name)) {
      filter.statuses.push_back(*status);
      continue;
    }
    if (names.size() > 1) throw ConfigError("status " + name + " stands alone: it can't be combined with another one");
    if (name == "dead") filter.dead = true;
    if (name == "due") filter.due = true;
    if (name == "expired") filter.lease_expired = true;
    if (name == "waiting") {
      filter.statuses = {Status::pending, Status::in_progress, Status::failed};
      filter.dead = false;
    }
  }
}

bool FilterOptions::any() const {
  const bool texts = !statuses.empty() || !event_no.empty() || !topic.empty() || !type.empty() || !channel.empty() ||
                     !aggregate.empty() || !aggregate_type.empty() || !aggregate_id.empty() || !trace.empty() ||
                     !since.empty() || !until.empty();
  const bool searched = std::any_of(terms.begin(), terms.end(), [](const auto& term) { return !term.second.empty(); });
  return texts || searched || older_than > Duration{0} || min_retries > 0;
}

Search FilterOptions::search(IEventRepository& store) const {
  const Timestamp now = store.now();
  EventFilter filter;
  apply_statuses(statuses, filter);
  filter.event_no = given(event_no);
  filter.topic = given(topic);
  filter.event_type = given(type);
  filter.publish_channel = given(channel);
  filter.trace_id = given(trace);
  filter.aggregate_type = given(aggregate_type);
  filter.aggregate_id = given(aggregate_id);
  if (!aggregate.empty()) apply_aggregate(aggregate, store, filter);
  if (!since.empty()) filter.created_from = resolve_time(since, now);
  if (!until.empty()) filter.created_until = resolve_time(until, now);
  if (older_than > Duration{0}) {
    const Timestamp limit = resolve_time(format_duration(older_than), now);
    filter.created_until = std::min(limit, filter.created_until.value_or(limit));
  }
  if (min_retries > 0) filter.min_retry_count = static_cast<std::int32_t>(min_retries);
  Search whole{std::move(filter)};
  if (!subscription.empty()) apply_subscription(subscription, store, whole);
  for (const SearchTerm& term : search_terms()) {
    try {
      if (const std::string& text = terms.at(term.flag); !text.empty()) term.add(text, store, whole);
    } catch (const ConfigError& error) {
      throw ConfigError(std::string{term.flag} + ": " + error.what());
    }
  }
  return whole;
}

std::string FilterOptions::advice() const {
  for (const auto& [flag, text] : {std::pair{"--event-no", &event_no},
                                   {"--topic", &topic},
                                   {"--type", &type},
                                   {"--channel", &channel},
                                   {"--aggregate", &aggregate},
                                   {"--trace", &trace}})
    if (!text->empty())
      return std::string{flag} + " takes one exact value; " + flag +
             "-like takes prefixes, globs and lists in any letter case";
  return {};
}

void add_filter_options(CLI::App& app, FilterOptions& options) {
  const std::string group = "Which events (all conditions must hold)";
  const auto text = [&](const char* name, std::string& target, const char* type, const char* help) {
    app.add_option(name, target, help)->type_name(type)->check(not_empty)->group(group);
  };
  add_list(app, "--status", options.statuses,
           "pending, in_progress, succeeded, failed, cancelled (several: failed,pending), or one of: dead, due, "
           "expired, waiting (the backlog)")
      ->type_name("STATUS")
      ->check(status_validator())
      ->group(group);
  text("--event-no", options.event_no, "NUMBER", "the event with this number");
  text("--topic", options.topic, "TOPIC", "this topic");
  text("--type", options.type, "TYPE", "this event type");
  text("--channel", options.channel, "CHANNEL", "this publish channel");
  text("--aggregate", options.aggregate, "TYPE[/ID]", "this aggregate type, or this very aggregate");
  text("--aggregate-type", options.aggregate_type, "TYPE", "this aggregate type, slashes and all");
  text("--aggregate-id", options.aggregate_id, "ID", "this aggregate id");
  text("--trace", options.trace, "ID", "this trace id");
  if constexpr (kWithSubscriptions)
    text("--subscription", options.subscription, "NAME",
         "its deliveries in place of the events: status, failures and reason are theirs");
  for (const SearchTerm& term : search_terms()) text(term.flag, options.terms[term.flag], term.type, term.help);
  add_time(app, "--since", options.since,
           "created at or after: 2026-11-30, '2026-11-30 17:38' (UTC), RFC 3339, or 2h for two hours ago")
      ->group(group);
  add_time(app, "--until", options.until, "created before")->group(group);
  add_duration(app, "--older-than", options.older_than, "created longer ago than this; 0s: any age")->group(group);
  add_count(app, "--min-retries", options.min_retries, "failed at least so many times", {0, 1000000})->group(group);
}

}  // namespace waybill::cli
