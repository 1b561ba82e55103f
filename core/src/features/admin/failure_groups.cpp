// Groups failed events and deliveries by cause, event type or destination, for `waybill list --group-by`. A group's id
// is a hash of the values that its events share. So no group is stored: a later search finds a group's events again by
// computing the same hash for each failed event.

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <tuple>
#include <unordered_map>

#include "core/internal/hash.hpp"
#include "core/internal/saved_routes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/text.hpp"
#include "features/admin/search.hpp"

namespace waybill::admin {
namespace {

constexpr std::size_t kMaxGroupsInMemory = 2000;
constexpr std::size_t kMaxValuesPerGroup = 3;
constexpr int kGroupIdBase = 36;

/// Computes the key of the failure group that an event belongs to, and adds events to their groups.
class FailureGrouper {
 public:
  FailureGrouper(IEventRepository& store, GroupBy by, std::string subscription)
      : group_by_(by), subscription_(std::move(subscription)) {
    if (subscription_.empty()) routes_ = saved_routes(store).value_or(routes_);
  }

  /// Returns the key of the event's group. Its lowest three bits say which fields are grouped by, so that the key alone
  /// is enough to find the group's events again.
  std::uint64_t group_key_of(const EventSummary& event) {
    last_event_cause_ = cause_of(event);
    const std::size_t place = first_match(routes_, event.publish_channel, last_event_topic_ = event.topic);
    if (place < routes_.size())
      last_event_destination_ = routes_[place].name;
    else if (subscription_.empty())
      last_event_destination_.assign(event.publish_channel).append(":").append(event.topic);
    else
      last_event_destination_.assign("subscription:").append(subscription_);
    std::uint64_t hash = detail::fnv1a(subscription_);
    const auto mix = [&](std::string_view text) { hash = detail::fnv1a(text, hash) * detail::kFnvPrime; };
    mix(event.dead ? "dead" : "");
    if (group_by_.reason) mix(last_event_cause_);
    if (group_by_.type) mix(event.event_type);
    // A route's URL is left out, because it is often corrected before the group is retried.
    const std::size_t length =
        place < routes_.size() ? last_event_destination_.find('=') : last_event_destination_.size();
    if (group_by_.destination) mix(std::string_view{last_event_destination_}.substr(0, length));
    return hash << 3U | (group_by_.reason ? 1U : 0U) | (group_by_.type ? 2U : 0U) | (group_by_.destination ? 4U : 0U);
  }

  /// Adds the event that group_key_of() saw last.
  void add_to_group(const EventSummary& event, FailureGroup& group) const {
    if (group.count++ == 0) {
      group.subscription = subscription_;
      group.dead = event.dead;
      group.first = group.last = event.time;
      group.example = event.fail_reason;
    }
    group.first = std::min(group.first, event.time);
    group.last = std::max(group.last, event.time);
    add_value(group.reasons, last_event_cause_);
    add_value(group.types, event.event_type);
    add_value(group.destinations, last_event_destination_);
  }

 private:
  static void add_value(GroupValues& values, std::string_view value) {
    if (values.some.contains(value)) return;
    values.more = values.some.size() == kMaxValuesPerGroup;
    if (!values.more) values.some.emplace(value);
  }

  GroupBy group_by_;
  std::string subscription_;
  std::vector<RouteState> routes_;
  std::optional<std::string> last_event_topic_;
  std::string last_event_cause_;
  std::string last_event_destination_;
};

using GroupsByKey = std::unordered_map<std::uint64_t, FailureGroup>;

/// Bounds the memory when there are very many groups. As in the Misra-Gries summary, it subtracts the median count from
/// all groups and drops those that reach zero. A group with more than one in a thousand of the events survives to the
/// end, however late its events come.
void drop_small_groups(GroupsByKey& groups) {
  std::vector<std::uint64_t> counts;
  counts.reserve(groups.size());
  for (const auto& [key, group] : groups) counts.push_back(group.count);
  const auto median = counts.begin() + std::ssize(counts) / 2;
  std::nth_element(counts.begin(), median, counts.end());
  std::erase_if(groups, [&](const auto& one) { return one.second.count <= *median; });
  for (auto& [key, group] : groups) group.count -= *median;
}

/// The id is the key, followed by a dot and the name if the group is a subscription's.
std::string group_id(std::uint64_t key, const std::string& subscription) {
  std::array<char, 16> digits{};
  const std::string id{digits.data(), std::to_chars(digits.begin(), digits.end(), key, kGroupIdBase).ptr};
  return subscription.empty() ? id : id + '.' + subscription;
}

}  // namespace

void add_failure_group_condition(const SearchTerm::Input& input) {
  std::string_view subscription = input.text;
  const auto key = detail::parse_number<std::uint64_t>(detail::cut_word(subscription, '.'), kGroupIdBase);
  if (!key) throw ConfigError("'" + input.text + "' is not the id of a group; `waybill list --group-by` shows them");
  Search& search = input.search;
  if (!subscription.empty()) search.set_subscription(input.store, std::string{subscription});
  search.routes_only = subscription.empty();
  search.keep_only({Status::failed});
  FailureGrouper grouping(input.store, {(*key & 1U) != 0, (*key & 2U) != 0, (*key & 4U) != 0},
                          std::string{subscription});
  search.tests.emplace_back(
      [key, grouping](const EventSummary& event) mutable { return grouping.group_key_of(event) == key; });
}

}  // namespace waybill::admin

namespace waybill {

GroupBy GroupBy::parse(std::string_view text) {
  GroupBy by;
  for (const std::string_view part : detail::split_at(',', text)) {
    const std::string name = detail::folded(part);
    if (name != "reason" && name != "type" && name != "destination")
      throw ConfigError("can't group by '" + name + "'; " + name_advice(name, {"reason", "type", "destination"}));
    (name == "reason" ? by.reason : name == "type" ? by.type : by.destination) = true;
  }
  return by;
}

// Scans the failed events of the routes and of each subscription. `result.others` first counts all that match, and the
// listed groups are subtracted at the end. If small groups had to be dropped, the remaining counts are too low, and a
// second scan counts the surviving groups exactly.
FailureGroups group_failures(IEventRepository& store, Search search, GroupBy by, std::size_t limit) {
  search.keep_only({Status::failed});
  std::vector<std::string> sources = admin::failing_subscriptions(store, search);
  sources.push_back(search.subscription);  // An empty name stands for the routes.
  admin::SubscriptionDeliveries access(store);
  admin::GroupsByKey groups;
  FailureGroups result;
  // `group_of` returns where to count an event, or nullptr.
  const auto count_all = [&](const auto& group_of) {
    result.others = 0;
    for (const std::string& subscription : sources) {
      search.subscription = subscription;
      admin::FailureGrouper grouping(store, by, subscription);
      scan_search(access, search, {std::numeric_limits<std::int32_t>::max(), false, {}, false},
                  [&](const EventSummary& event) {
                    if (!search.passes(event)) return true;
                    ++result.others;
                    if (FailureGroup* group = group_of(grouping.group_key_of(event)))
                      grouping.add_to_group(event, *group);
                    return true;
                  });
    }
  };
  bool thinned = false;
  count_all([&](std::uint64_t key) {
    if (groups.size() == admin::kMaxGroupsInMemory && !groups.contains(key)) {
      admin::drop_small_groups(groups);
      thinned = true;
    }
    return &groups[key];
  });
  if (thinned) {  // The large groups are known now, but not their sizes.
    for (auto& [key, group] : groups) group = {};
    count_all([&](std::uint64_t key) { return groups.contains(key) ? &groups[key] : nullptr; });
  }
  for (auto& [key, group] : groups) {
    group.id = admin::group_id(key, group.subscription);
    if (group.count > 0) result.groups.push_back(std::move(group));
  }
  sort_items(result.groups, [](const FailureGroup& a, const FailureGroup& b) {
    return std::tie(b.count, a.id) < std::tie(a.count, b.id);
  });
  result.groups.resize(std::min(limit, result.groups.size()));
  for (const FailureGroup& group : result.groups) result.others -= group.count;
  return result;
}

}  // namespace waybill
