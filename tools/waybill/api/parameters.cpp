#include "parameters.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <vector>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "waybill/error.hpp"

namespace waybill::cli::api {
namespace {

/// A condition that has one value.
struct Condition {
  std::string_view name;
  /// Says what is wrong with the text; empty: nothing.
  std::string (*set)(EventFilter& filter, const std::string& text, Timestamp now);
};

template <auto kField>
std::string set_text(EventFilter& filter, const std::string& text, Timestamp) {
  filter.*kField = text;
  return {};
}

template <auto kField>
std::string set_time(EventFilter& filter, const std::string& text, Timestamp now) {
  std::string problem = check_time(text);
  if (problem.empty()) filter.*kField = resolve_time(text, now);
  return problem;
}

std::string set_retries(EventFilter& filter, const std::string& text, Timestamp) {
  std::size_t count = 0;
  std::string problem = read_count(text, {0, std::numeric_limits<std::int32_t>::max()}, count);
  if (problem.empty()) filter.min_retry_count = static_cast<std::int32_t>(count);
  return problem;
}

constexpr std::string_view kStatus = "status";
constexpr std::string_view kAggregate = "aggregate";
constexpr std::string_view kSubscription = "subscription";
constexpr auto kConditions = std::to_array<Condition>({
    {"event_no", set_text<&EventFilter::event_no>},
    {"aggregate_type", set_text<&EventFilter::aggregate_type>},
    {"aggregate_id", set_text<&EventFilter::aggregate_id>},
    {"event_type", set_text<&EventFilter::event_type>},
    {"topic", set_text<&EventFilter::topic>},
    {"publish_channel", set_text<&EventFilter::publish_channel>},
    {"trace_id", set_text<&EventFilter::trace_id>},
    {"created_from", set_time<&EventFilter::created_from>},
    {"created_until", set_time<&EventFilter::created_until>},
    {"min_retry_count", set_retries},
});

[[noreturn]] void refuse(std::string_view name, const std::string& problem) {
  throw ConfigError("parameter " + std::string{name} + ": " + problem);
}

const std::string* find(const Fields& parameters, std::string_view name) {
  const auto found = std::find_if(parameters.begin(), parameters.end(), [&](const auto& p) { return p.first == name; });
  return found == parameters.end() ? nullptr : &found->second;
}

/// Repeated, separated by commas, or both.
void read_statuses(const Fields& parameters, EventFilter& filter) {
  std::vector<std::string> texts;
  for (const auto& [name, text] : parameters)
    if (name == kStatus) texts.push_back(text);
  try {
    apply_statuses(texts, filter);
  } catch (const ConfigError& error) {
    refuse(kStatus, error.what());
  }
}

}  // namespace

void check_names(const Fields& parameters, std::initializer_list<std::string_view> own, bool with_filter) {
  std::vector<std::string> known(own.begin(), own.end());
  if (with_filter) {
    known.emplace_back(kStatus);
    known.emplace_back(kAggregate);
    known.emplace_back(kSubscription);
    for (const Condition& condition : kConditions) known.emplace_back(condition.name);
    for (const SearchTerm& term : search_terms()) known.emplace_back(term.parameter);
  }
  for (const auto& parameter : parameters) {
    const auto& [name, text] = parameter;
    if (std::find(known.begin(), known.end(), name) == known.end())
      throw ConfigError("unknown parameter '" + name + "'; " + name_advice(name, known));
    if (text.empty()) refuse(name, "must not be empty; leave it out");  // or `topic=$UNSET` cancels every topic
    if (name != kStatus && find(parameters, name) != &text) refuse(name, "stands there twice");
  }
}

Search read_search(const Fields& parameters, const Context& context) {
  const Timestamp now = context.stores.use([](IEventRepository& store) { return store.now(); });
  EventFilter filter;
  read_statuses(parameters, filter);
  for (const Condition& condition : kConditions)
    if (const std::string* text = find(parameters, condition.name))
      if (const std::string problem = condition.set(filter, *text, now); !problem.empty())
        refuse(condition.name, problem);
  if (const std::string* text = find(parameters, kAggregate))
    context.stores.use([&](IEventRepository& store) { return apply_aggregate(*text, store, filter), true; });
  Search search{std::move(filter)};
  if (const std::string* name = find(parameters, kSubscription))
    context.stores.use([&](IEventRepository& store) { return apply_subscription(*name, store, search), true; });
  for (const SearchTerm& term : search_terms()) {
    const std::string* text = find(parameters, term.parameter);
    if (text == nullptr) continue;
    try {
      context.stores.use([&](IEventRepository& store) { return term.add(*text, store, search), true; });
    } catch (const ConfigError& error) {
      refuse(term.parameter, error.what());
    }
  }
  return search;
}

std::optional<std::string> read_text(const Fields& parameters, std::string_view name) {
  const std::string* text = find(parameters, name);
  return text == nullptr ? std::nullopt : std::optional{*text};
}

bool read_flag(const Fields& parameters, std::string_view name) {
  const std::string* text = find(parameters, name);
  if (text != nullptr && *text != "true" && *text != "false") refuse(name, "is true or false, not '" + *text + "'");
  return text != nullptr && *text == "true";
}

std::size_t read_number(const Fields& parameters, std::string_view name, const Count& count) {
  std::size_t value = count.otherwise;
  if (const std::string* text = find(parameters, name))
    if (const std::string problem = read_count(*text, {count.least, count.most}, value); !problem.empty())
      refuse(name, problem);
  return value;
}

}  // namespace waybill::cli::api
