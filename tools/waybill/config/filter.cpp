// Declares the flags that select events for `list`, `retry`, `cancel` and `replay`, and turns them into a Search.

#include "config/filter.hpp"

#include <algorithm>

#include "config/arguments.hpp"
#include "session.hpp"

namespace waybill::cli {
namespace {

/// `--topic "$UNSET"` must not widen a `cancel` to every topic.
std::string check_not_empty(const std::string& text) { return text.empty() ? "must not be empty" : ""; }

std::string check_statuses(const std::string& text) {
  try {
    Search{}.set_statuses(text);
    return {};
  } catch (const ConfigError& error) {
    return error.what();
  }
}

}  // namespace

Timestamp read_search_time(const std::string& text, Timestamp now) {
  if (const std::string problem = check_time(text); !problem.empty()) throw ConfigError(problem);
  return resolve_time(text, now);
}

// Returns whether any flag narrows the choice of events. --subscription and --deliveries don't count.
bool FilterOptions::has_event_filter() const {
  const auto selects = [](const auto& one) {
    return !one.second.empty() && one.first != "subscription" && one.first != "deliveries";
  };
  return std::any_of(values_by_parameter.begin(), values_by_parameter.end(), selects) || !statuses.empty() ||
         older_than > Duration{0} || min_retries > 0;
}

Search FilterOptions::to_search(IEventRepository& store) const {
  Parameters given(values_by_parameter.begin(), values_by_parameter.end());
  std::erase_if(given, [](const auto& one) { return one.second.empty(); });
  for (const std::string& status : statuses) given.emplace_back("status", status);
  if (min_retries > 0) given.emplace_back("min_retry_count", std::to_string(min_retries));
  Search search = make_search(store, given, {true, read_search_time});
  if (older_than > Duration{0}) {
    const Timestamp limit = resolve_time(format_duration(older_than), store.now());
    search.filter.created_until = std::min(limit, search.filter.created_until.value_or(limit));
  }
  return search;
}

void FilterOptions::suggest_like_flag(const Session& session, const std::string& verb) const {
  for (const SearchTerm& term : search_terms())
    if (!session.common.json && values_by_parameter.contains(term.parameter + std::string{"_like"}) &&
        !values_by_parameter.at(term.parameter).empty())
      return session.tell(verb + ": " + term.flag + " takes one exact value; " + term.flag +
                          "-like takes prefixes, globs and lists in any letter case");
}

/// Adds a flag for each of the library's search terms, which the HTTP API shares. A term's `type` is the placeholder in
/// the help, and also decides how its value is checked. Only --status has the type STATUS, and only --min-retries has
/// N.
void add_filter_options(CLI::App& app, FilterOptions& options) {
  const std::string group = "Which events (all conditions must hold)";
  for (const SearchTerm& term : search_terms()) {
    std::string& text = options.values_by_parameter[term.parameter];
    const std::string_view type = term.type;
    if (type.starts_with("STATUS"))
      add_list(app, term.flag, options.statuses, term.help)->type_name(term.type)->check(check_statuses)->group(group);
    else if (type == "N")
      add_count(app, term.flag, options.min_retries, term.help, {0, 1000000})->group(group);
    else if (type == "TIME")
      add_time(app, term.flag, text, term.help)->group(group);
    else
      app.add_option(term.flag, text, term.help)->type_name(term.type)->check(check_not_empty)->group(group);
  }
  add_duration(app, "--older-than", options.older_than, "created longer ago than this; 0s: any age")->group(group);
}

}  // namespace waybill::cli
