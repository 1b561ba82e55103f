#pragma once
// The options that choose events, shared by list, retry and cancel.

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "search.hpp"
#include "waybill/event_repository.hpp"

namespace CLI {
class App;
}

namespace waybill::cli {

struct FilterOptions {
  std::vector<std::string> statuses;
  std::string event_no;
  std::string topic;
  std::string type;
  std::string channel;
  std::string aggregate;
  std::string aggregate_type;
  std::string aggregate_id;
  std::string trace;
  std::string subscription;
  std::string since;
  std::string until;
  Duration older_than{0};
  std::size_t min_retries{0};
  std::map<std::string_view, std::string> terms{};  ///< by the flags of search_terms(); empty: not given

  /// True when any of them was given, but the subscription: that says whose events, not which.
  [[nodiscard]] bool any() const;
  /// Throws ConfigError for statuses that can't be asked for together.
  [[nodiscard]] Search search(IEventRepository& store) const;
  /// What to try when no event was found; empty: nothing.
  [[nodiscard]] std::string advice() const;
};

void add_filter_options(CLI::App& app, FilterOptions& options);

/// Each text has one or more, with commas between them, in any letter case: statuses of the table, or dead, due,
/// expired or waiting, which people ask for as if they were some. Throws ConfigError for others, and for those that
/// can't be asked for together.
void apply_statuses(const std::vector<std::string>& texts, EventFilter& filter);

/// TYPE or TYPE/ID. Either may hold slashes: the type is the shortest one with which the store has such an event.
/// Throws ConfigError when the filter names type or id already.
void apply_aggregate(const std::string& text, IEventQueries& store, EventFilter& filter);

/// Makes it a search of that subscription's deliveries. Throws ConfigError when the store has no such one.
void apply_subscription(const std::string& name, IEventRepository& store, Search& search);

/// What stands between the commas; empty parts too.
[[nodiscard]] std::vector<std::string_view> comma_parts(std::string_view text);

/// "did you mean …" where one of `known` is near, else all of them.
[[nodiscard]] std::string name_advice(std::string_view name, const std::vector<std::string>& known);

}  // namespace waybill::cli
