#include "failure_groups.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <nlohmann/json.hpp>
#include <tuple>
#include <unordered_map>

#include "cause.hpp"
#include "config/filter.hpp"
#include "output/text.hpp"
#include "waybill/detail/route_state.hpp"

namespace waybill::cli {
namespace {

constexpr std::size_t kMostGroups = 2000;
constexpr std::size_t kValuesOfGroup = 3;
constexpr int kGroupIdBase = 36;

/// Tells which group an event is in.
class Grouping {
 public:
  Grouping(IEventQueries& store, GroupBy by)
      : by_(by), routes_(saved_routes(store).value_or(std::vector<RouteState>{})) {}

  /// Its lowest three bits say what is grouped by, so that a key alone finds the events again.
  std::uint64_t key_of(const Glance& event) {
    cause_ = cause_of(event);
    const std::size_t place = first_match(routes_, event.publish_channel, topic_ = event.topic);
    if (place < routes_.size())
      destination_ = routes_[place].name;
    else
      destination_.assign(event.publish_channel).append(":").append(event.topic);
    std::uint64_t hash = mixed(0xcbf29ce484222325, event.dead ? "dead" : "");
    if (by_.reason) hash = mixed(hash, cause_);
    if (by_.type) hash = mixed(hash, event.event_type);
    // Without the URL: mending that is what comes before a retry.
    if (by_.destination)
      hash = mixed(hash, std::string_view{destination_}.substr(
                             0, place < routes_.size() ? destination_.find('=') : destination_.size()));
    return hash << 3U | (by_.reason ? 1U : 0U) | (by_.type ? 2U : 0U) | (by_.destination ? 4U : 0U);
  }

  static GroupBy by_of(std::uint64_t key) { return {(key & 1U) != 0, (key & 2U) != 0, (key & 4U) != 0}; }

  /// The event that key_of() saw last.
  void count(const Glance& event, FailureGroup& group) const {
    if (group.count++ == 0) {
      group.dead = event.dead;
      group.first = group.last = event.time;
      group.example = event.fail_reason;
    }
    group.first = std::min(group.first, event.time);
    group.last = std::max(group.last, event.time);
    add_value(group.reasons, cause_);
    add_value(group.types, event.event_type);
    add_value(group.destinations, destination_);
  }

 private:
  /// FNV-1a: std::hash differs from build to build.
  static std::uint64_t mixed(std::uint64_t hash, std::string_view text) {
    constexpr std::uint64_t kFnvPrime = 0x100000001b3;
    for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * kFnvPrime;
    return hash * kFnvPrime;
  }

  static void add_value(GroupValues& values, std::string_view value) {
    if (values.more || values.some.contains(value)) return;
    values.more = values.some.size() == kValuesOfGroup;
    if (!values.more) values.some.emplace(value);
  }

  GroupBy by_;
  std::vector<RouteState> routes_;
  std::optional<std::string> topic_;
  std::string cause_;
  std::string destination_;
};

using GroupsByKey = std::unordered_map<std::uint64_t, FailureGroup>;

/// After Misra and Gries: all groups lose the median count, and half of them go. A group with more than one in a
/// thousand of the events is there at the end, however late its events come.
void thin_groups(GroupsByKey& groups) {
  std::vector<std::uint64_t> counts;
  counts.reserve(groups.size());
  for (const auto& [key, group] : groups) counts.push_back(group.count);
  const auto median = counts.begin() + std::ssize(counts) / 2;
  std::nth_element(counts.begin(), median, counts.end());
  std::erase_if(groups, [&](const auto& one) { return one.second.count <= *median; });
  for (auto& [key, group] : groups) group.count -= *median;
}

std::string group_id_of(std::uint64_t key) {
  std::array<char, 16> digits{};
  return {digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), key, kGroupIdBase).ptr};
}

}  // namespace

GroupBy GroupBy::parse(std::string_view text) {
  GroupBy by;
  for (const std::string_view part : comma_parts(text)) {
    const std::string name = folded(part);
    if (name == "reason")
      by.reason = true;
    else if (name == "type")
      by.type = true;
    else if (name == "destination")
      by.destination = true;
    else
      throw ConfigError("can't group by '" + name + "'; " + name_advice(name, {"reason", "type", "destination"}));
  }
  return by;
}

FailureGroups group_failures(IEventRepository& store, Search search, GroupBy by, std::size_t limit) {
  search.keep_only({Status::failed});
  Grouping grouping(store, by);
  GroupsByKey groups;
  FailureGroups result;
  const auto each_event = [&](const auto& use) {
    result.others = 0;
    scan_search(store, search, {std::numeric_limits<std::int32_t>::max(), false, {}, false}, [&](const Glance& event) {
      if (!search.passes(event)) return true;
      ++result.others;
      use(event, grouping.key_of(event));
      return true;
    });
  };
  bool thinned = false;
  each_event([&](const Glance& event, std::uint64_t key) {
    if (groups.size() == kMostGroups && !groups.contains(key)) {
      thin_groups(groups);
      thinned = true;
    }
    grouping.count(event, groups[key]);
  });
  if (thinned) {  // the large groups are known now, but not how large
    for (auto& [key, group] : groups) group = {};
    each_event([&](const Glance& event, std::uint64_t key) {
      if (const auto known = groups.find(key); known != groups.end()) grouping.count(event, known->second);
    });
  }
  for (auto& [key, group] : groups)
    if (group.count > 0) result.groups.emplace_back(std::move(group)).id = group_id_of(key);
  std::sort(result.groups.begin(), result.groups.end(), [](const FailureGroup& a, const FailureGroup& b) {
    return std::tie(b.count, a.id) < std::tie(a.count, b.id);
  });
  result.groups.resize(std::min(limit, result.groups.size()));
  for (const FailureGroup& group : result.groups) result.others -= group.count;
  return result;
}

void search_group(const std::string& id, IEventQueries& store, Search& search) {
  std::uint64_t key = 0;
  const auto [end, error] = std::from_chars(id.data(), id.data() + id.size(), key, kGroupIdBase);
  if (error != std::errc{} || end != id.data() + id.size())
    throw ConfigError("'" + id + "' is no id of a group; `waybill list --group-by reason` shows them");
  search.keep_only({Status::failed});
  search.tests.emplace_back([key, grouping = Grouping(store, Grouping::by_of(key))](const Glance& event) mutable {
    return grouping.key_of(event) == key;
  });
}

nlohmann::ordered_json group_json(const FailureGroup& group) {
  const auto values = [](const GroupValues& of) {
    return nlohmann::ordered_json{{"values", of.some}, {"more", of.more}};
  };
  return {{"group", group.id},
          {"dead", group.dead},
          {"count", group.count},
          {"first", format_time(group.first)},
          {"last", format_time(group.last)},
          {"reason", values(group.reasons)},
          {"type", values(group.types)},
          {"destination", values(group.destinations)},
          {"example", group.example}};
}

}  // namespace waybill::cli
