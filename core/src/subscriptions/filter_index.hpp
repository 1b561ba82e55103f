#pragma once
// Finds the subscriptions that want an event, at a cost that depends on how many do and not on how many exist.

#include <map>
#include <unordered_map>

#include "records.hpp"
#include "waybill/json.hpp"

namespace waybill::subscribed {

/// Reads members of one event's payload and headers. Each JSON object is parsed once, however many conditions ask for
/// it. The event must outlive it.
class EventMembers {
 public:
  explicit EventMembers(const EventContent& event) : event_(event) {}

  /// Returns the texts that a glob on this member is matched against: none, one, or one for each element of an array.
  [[nodiscard]] std::vector<std::string> texts_of(const MemberMatch& member);
  [[nodiscard]] bool meets(const MemberMatch& condition);
  [[nodiscard]] bool meets_all(const std::vector<MemberMatch>& conditions);

 private:
  const EventContent& event_;
  std::map<const char*, JsonFields> objects_;  ///< The key is where the object's text begins.
};

/// A subscription with a condition such as `headers.tenant=acme` is listed under that value, and is not looked at for
/// an event that has another. The others are listed for each kind of event, when the first of that kind comes.
class FilterIndex {
 public:
  void rebuild(const std::vector<Definition>& definitions);
  /// Returns the places of the definitions whose filters match the event, in rising order. The definitions must be
  /// those of the last rebuild().
  [[nodiscard]] std::vector<std::size_t> matching(const std::vector<Definition>& definitions, const Event& event);

 private:
  using Places = std::vector<std::size_t>;
  struct ByValue {
    MemberMatch member;  ///< Its glob is not used.
    std::unordered_map<std::string, Places> places{};
  };

  [[nodiscard]] const Places& of_kind(const std::vector<Definition>& definitions, const Event& event);

  std::map<std::string, ByValue> by_member_;
  Places unlisted_;  ///< These have no condition without a wildcard.
  std::unordered_map<std::string, Places> by_kind_;
  std::string kind_;
};

}  // namespace waybill::subscribed
