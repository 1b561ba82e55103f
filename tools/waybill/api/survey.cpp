// These endpoints summarize many events: they group failures by cause, and suggest values for a search.

#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "api.hpp"
#include "output/route_json.hpp"
#include "parameters.hpp"

namespace waybill::cli::api {
namespace {

constexpr std::size_t kEventsScannedForSuggestions = 10'000;  // Suggestions come from this many of the newest events.
constexpr std::size_t kMaxDistinctValues = 1000;              // Further values of a field are not counted.
constexpr std::size_t kMaxSuggestions = 200;

HttpResponse answer_failure_groups(const Context& context, const Call& call) {
  const Fields& query = call.request.query;
  check_names(query, {"by", "limit"}, true);
  const GroupBy by = GroupBy::parse(read_text(query, "by").value_or("reason,type,destination"));
  const std::size_t limit = read_number(query, "limit", {1, 1000, 100});
  const Search search = read_search(query, context);
  const FailureGroups found =
      context.stores.use([&](IEventRepository& store) { return group_failures(store, search, by, limit); });
  auto groups = nlohmann::ordered_json::array();
  for (const FailureGroup& group : found.groups) groups.push_back(failure_group_json(group));
  return object_response(
      {{"groups", std::move(groups)}, {"others", found.others}, {"relay_listed", context.stores.use(is_relay_listed)}});
}

class ValueTally {
 public:
  void add(std::string_view value) {
    if (const auto known = counts_.find(value); known != counts_.end())
      ++known->second;
    else if (!value.empty() && counts_.size() < kMaxDistinctValues)
      counts_.emplace(value, 1);
  }

  [[nodiscard]] std::vector<std::string> most_frequent_values() const {
    std::vector<std::string> values;
    values.reserve(counts_.size());
    for (const auto& one : counts_) values.push_back(one.first);
    std::stable_sort(values.begin(), values.end(),
                     [&](const std::string& a, const std::string& b) { return counts_.at(a) > counts_.at(b); });
    values.resize(std::min(values.size(), kMaxSuggestions));
    return values;
  }

 private:
  std::map<std::string, std::size_t, std::less<>> counts_;
};

/// Answers with the most frequent values of five fields among the newest events that match the search in the query.
HttpResponse answer_suggestions(const Context& context, const Call& call) {
  check_names(call.request.query, {}, true);
  const Search search = read_search(call.request.query, context);
  ValueTally types;
  ValueTally topics;
  ValueTally channels;
  ValueTally aggregates;
  ValueTally reasons;
  const auto count = [&](const EventSummary& event) {
    if (!search.passes(event)) return true;
    types.add(event.event_type);
    topics.add(event.topic);
    channels.add(event.publish_channel);
    aggregates.add(event.aggregate_type);
    reasons.add(cause_of(event));
    return true;
  };
  context.stores.use([&](IEventRepository& store) {
    // The page asks for the newest events first, without their payloads.
    return scan_search(store, search, {kEventsScannedForSuggestions, true, {}, false}, count), true;
  });
  return object_response({{"event_type", types.most_frequent_values()},
                          {"topic", topics.most_frequent_values()},
                          {"publish_channel", channels.most_frequent_values()},
                          {"aggregate", aggregates.most_frequent_values()},
                          {"reason", reasons.most_frequent_values()}});
}

/// These requests read many events, so they run in a thread pool of their own and don't hold up others.
server::Load worker_load_of_survey(const HttpRequest& /*request*/) { return {"surveys", std::size_t{4} << 20U}; }

constexpr auto kSurveyEndpoints = std::to_array<Endpoint>({
    {"GET", "/api/v1/groups", Role::read, answer_failure_groups, nullptr, worker_load_of_survey},
    {"GET", "/api/v1/suggestions", Role::read, answer_suggestions, nullptr, worker_load_of_survey},
});

}  // namespace

std::span<const Endpoint> survey_endpoints() { return kSurveyEndpoints; }

}  // namespace waybill::cli::api
