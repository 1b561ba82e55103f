// Matches an event against the filters of all subscriptions. Filters with an exact condition on a member of the payload
// or headers are indexed by that value, and the matches of the others are cached.

#include "filter_index.hpp"

#include <algorithm>

#include "core/internal/text.hpp"

namespace waybill::subscribed {

// Returns the texts at the member's path: none if it is missing, one for each element of an array, and otherwise one.
// Each object on the way is parsed only once, and is cached under the address of its text. Of duplicate keys the last
// counts.
std::vector<std::string> EventJsonFields::field_values(const MemberMatch& member) {
  if (member.in_headers && !event_.event_headers) return {};
  std::string_view value = member.in_headers ? *event_.event_headers : event_.event_payload;
  for (const std::string& key : member.path) {
    const auto [object, is_new] = parsed_objects_.try_emplace(value.data());
    if (is_new) object->second = json_fields(value, SIZE_MAX);
    const JsonFields& fields = object->second;
    const auto found = std::find_if(fields.rbegin(), fields.rend(), [&](const auto& one) { return one.first == key; });
    if (found == fields.rend()) return {};
    value = found->second;
  }
  std::vector<std::string> texts;
  for (const std::string_view element : value.starts_with('[') ? split_array(value, SIZE_MAX) : std::vector{value}) {
    const std::string_view json = detail::trim(element);
    texts.push_back(json.starts_with('"') ? json_unquote(json) : std::string(json));
  }
  return texts;
}

bool EventJsonFields::meets(const MemberMatch& condition) {
  const std::vector<std::string> texts = field_values(condition);
  return std::any_of(texts.begin(), texts.end(), [&](const auto& text) {
    return condition.is_exact ? text == condition.glob : glob_match(condition.glob, text);
  });
}

bool EventJsonFields::meets_all(const std::vector<MemberMatch>& conditions) {
  return std::all_of(conditions.begin(), conditions.end(), [&](const MemberMatch& one) { return meets(one); });
}

// A subscription with conditions that have no wildcard is indexed under one of them, by member and value. The one that
// the fewest others have too is chosen, so that a lookup yields few candidates.
void FilterIndex::rebuild(const std::vector<SubscriptionDefinition>& definitions) {
  *this = {};
  std::unordered_map<std::string, std::size_t> uses;
  for (const SubscriptionDefinition& one : definitions)
    for (const MemberMatch& condition : one.subscription.wants.members) ++uses[condition.to_string()];
  for (std::size_t at = 0; at < definitions.size(); ++at) {
    const MemberMatch* rarest = nullptr;
    for (const MemberMatch& condition : definitions[at].subscription.wants.members)
      if ((condition.is_exact || condition.glob.find_first_of("*?") == std::string::npos) &&
          (rarest == nullptr || uses[condition.to_string()] < uses[rarest->to_string()]))
        rarest = &condition;
    if (rarest == nullptr) {
      unindexed_definitions_.push_back(at);
      continue;
    }
    const MemberMatch member{rarest->in_headers, rarest->path};
    index_by_member_.try_emplace(member.to_string(), MemberValueIndex{member})
        .first->second.definitions_by_value[rarest->glob]
        .push_back(at);
  }
}

// Returns the unindexed subscriptions that want the event's "kind", which is its channel, type, aggregate type and
// topic. The answer is cached for each kind. Conditions on members are not checked here.
const FilterIndex::DefinitionIndexes& FilterIndex::unindexed_matches(
    const std::vector<SubscriptionDefinition>& definitions, const Event& event) {
  constexpr std::size_t kMostKinds = 20'000;
  if (matches_by_event_kind_.size() > kMostKinds) matches_by_event_kind_.clear();
  event_kind_key_.assign(event.publish_channel).append(1, '\0').append(event.event_type).append(1, '\0');
  event_kind_key_.append(event.aggregate_type).append(1, '\0');
  if (event.topic) event_kind_key_.append(*event.topic);
  const auto [kind, is_new] = matches_by_event_kind_.try_emplace(event_kind_key_);
  if (is_new)
    for (const std::size_t at : unindexed_definitions_)
      if (definitions[at].subscription.wants.wants_kind(event)) kind->second.push_back(at);
  return kind->second;
}

// Returns the positions in `definitions` of the subscriptions that want the event. The cache and the index only yield
// candidates, which are then checked against all their conditions on members.
std::vector<std::size_t> FilterIndex::matching(const std::vector<SubscriptionDefinition>& definitions,
                                               const Event& event) {
  EventJsonFields members(event);
  DefinitionIndexes found = unindexed_matches(definitions, event);
  for (const auto& [name, listed] : index_by_member_)
    for (const std::string& text : members.field_values(listed.member))
      if (const auto definitions_by_value = listed.definitions_by_value.find(text);
          definitions_by_value != listed.definitions_by_value.end())
        std::copy_if(definitions_by_value->second.begin(), definitions_by_value->second.end(),
                     std::back_inserter(found),
                     [&](std::size_t at) { return definitions[at].subscription.wants.wants_kind(event); });
  std::sort(found.begin(), found.end());
  found.erase(std::unique(found.begin(), found.end()), found.end());
  std::erase_if(found, [&](std::size_t at) { return !members.meets_all(definitions[at].subscription.wants.members); });
  return found;
}

}  // namespace waybill::subscribed
