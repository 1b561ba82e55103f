#pragma once
// Finds the subscriptions that want an event, at a cost that depends on how many do and not on how many exist.

#include <map>
#include <unordered_map>

#include "records.hpp"
#include "waybill/json.hpp"

namespace waybill::subscribed {

/// Reads members of one event's payload and headers. Each JSON object is parsed once, however many conditions ask for
/// it. The event must outlive it.
class EventJsonFields {
 public:
  explicit EventJsonFields(const EventContent& event) : event_(event) {}

  /// Returns the texts that a glob on this member is matched against: none, one, or one for each element of an array.
  [[nodiscard]] std::vector<std::string> field_values(const MemberMatch& member);
  [[nodiscard]] bool meets(const MemberMatch& condition);
  [[nodiscard]] bool meets_all(const std::vector<MemberMatch>& conditions);

 private:
  const EventContent& event_;
  std::map<const char*, JsonFields> parsed_objects_;  ///< The key is where the object's text begins.
};

/// An index over the subscriptions' filters. Thread-compatible.
///
/// Testing every filter against every event is too slow with thousands of subscriptions. So a subscription with an
/// exact condition, such as `headers.tenant=acme`, is indexed under that value, and is not looked at for an event with
/// another value. For the remaining subscriptions, the matches are cached for each kind of event (its channel, type,
/// aggregate type and topic). Every candidate is still tested against its whole filter.
class FilterIndex {
 public:
  void rebuild(const std::vector<SubscriptionDefinition>& definitions);
  /// Returns the indexes of the definitions whose filters match the event, ascending. The definitions must be those of
  /// the last rebuild().
  [[nodiscard]] std::vector<std::size_t> matching(const std::vector<SubscriptionDefinition>& definitions,
                                                  const Event& event);

 private:
  using DefinitionIndexes = std::vector<std::size_t>;
  struct MemberValueIndex {
    MemberMatch member;  ///< Its glob is not used.
    std::unordered_map<std::string, DefinitionIndexes> definitions_by_value{};
  };

  [[nodiscard]] const DefinitionIndexes& unindexed_matches(const std::vector<SubscriptionDefinition>& definitions,
                                                           const Event& event);

  std::map<std::string, MemberValueIndex> index_by_member_;
  /// The definitions that have no exact condition to be indexed under.
  DefinitionIndexes unindexed_definitions_;
  std::unordered_map<std::string, DefinitionIndexes> matches_by_event_kind_;
  std::string event_kind_key_;
};

}  // namespace waybill::subscribed
