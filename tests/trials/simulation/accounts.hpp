#pragma once
// The auditor's own books: what every accepted event must look like, as far as answers and deliveries tell.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "waybill/event_repository.hpp"

namespace waybill::simulation {

/// A due time so close to the event's creation is just its writer's "now".
[[nodiscard]] inline bool is_schedule(Timestamp created, std::optional<Timestamp> due) {
  return due && *due > created + std::chrono::seconds{5};
}

/// One accepted event.
struct Account {
  NewEvent given;
  std::int64_t id{0};
  Status status{Status::pending};
  int failures{0};
  int most_failures{0};  ///< It is `max_retry_count`, which the retry policy may replace.
  int claims{0};
  std::optional<Timestamp> due;
  std::string holder;
  int holder_life{0};  ///< of the caller who knows that he holds it; 0: he never got the answer
  Timestamp lease_end{};
  Timestamp claimed{};
  Timestamp created{};
  Timestamp changed{};
  Timestamp recovered_by{};  ///< once faults are over: see Auditor::set_deadlines
  Timestamp delivered_by{};
  bool archived{false};
  bool reached{false};  ///< its destination has had it
  bool excused{false};  ///< later ones of its aggregate did not have to wait for it at some time
  /// The time of the claim in which it last failed, if that lets its followers be tried.
  std::optional<Timestamp> failed_in_claim{};
  /// The last such claim in which a follower was then delivered.
  std::optional<Timestamp> passed_in_claim{};
  std::int64_t passed_by{0};  ///< The last event of its aggregate that was taken while this one was scheduled.

  // The rest is for write-once, where the row does not tell who has an event or whether it was delivered.
  bool acknowledged{false};   ///< Its destination has told a relay that it is delivered.
  std::uint64_t ended_at{0};  ///< At this moment its row became final.

  [[nodiscard]] bool dead() const { return status == Status::failed && (failures >= most_failures || !due); }
  [[nodiscard]] bool settled() const { return status == Status::succeeded || status == Status::cancelled; }
  [[nodiscard]] bool waiting() const { return status == Status::pending || (status == Status::failed && !dead()); }
  [[nodiscard]] bool scheduled() const { return status == Status::pending && claims == 0 && is_schedule(created, due); }
  /// Returns whether later events of its aggregate need not wait for it yet.
  [[nodiscard]] bool steps_aside(Timestamp now) const { return scheduled() && *due > now; }
};

class Accounts {
 public:
  using Index = std::map<std::int64_t, Account*>;

  Account& open(const NewEvent& event, std::int64_t id, Timestamp now) {
    Account& account = by_id_[id];
    account.given = event;
    account.id = id;
    account.most_failures = event.max_retry_count;
    account.due = event.next_retry_time;
    account.created = event.create_time.value_or(now);
    account.changed = now;
    by_number_[event.event_no] = id;
    aggregates_[event.aggregate_id].emplace(id, &account);
    unsettled_.emplace(id, &account);
    ++opened_;
    return account;
  }
  /// The event has left the store for good.
  void close(std::int64_t id) {
    const Account& account = by_id_.at(id);
    aggregates_.at(account.given.aggregate_id).erase(id);
    unsettled_.erase(id);
    by_number_.erase(account.given.event_no);
    by_id_.erase(id);
  }

  [[nodiscard]] Account* find(std::int64_t id) {
    const auto found = by_id_.find(id);
    return found == by_id_.end() ? nullptr : &found->second;
  }
  [[nodiscard]] const Account* find(std::int64_t id) const {
    const auto found = by_id_.find(id);
    return found == by_id_.end() ? nullptr : &found->second;
  }
  [[nodiscard]] Account* find(const std::string& event_no) {
    const auto found = by_number_.find(event_no);
    return found == by_number_.end() ? nullptr : &by_id_.at(found->second);
  }
  /// Returns the first event of its aggregate that was accepted before it and that `is_wanted`, or nullptr. Events that
  /// nobody has to wait for any more are not asked.
  template <class Predicate>
  [[nodiscard]] const Account* find_before(const Account& account, const Predicate& is_wanted) const {
    Index& mates = aggregates_.at(account.given.aggregate_id);
    for (auto one = mates.begin(); one != mates.end() && one->first < account.id;) {
      const Account& earlier = *one->second;
      if (earlier.settled() && (earlier.excused || earlier.acknowledged))
        one = mates.erase(one);
      else if (is_wanted(earlier))
        return &earlier;
      else
        ++one;
    }
    return nullptr;
  }
  /// Returns whether `first` goes before `second`, of one aggregate, if just the events that `is_open` are left.
  template <class Predicate>
  [[nodiscard]] bool goes_before(const Account& first, const Account& second, const Predicate& is_open) const {
    const auto time_of = [](const Account& one) { return std::pair(*one.due, one.id); };
    if (first.scheduled() == second.scheduled())
      return first.scheduled() ? time_of(first) < time_of(second) : first.id < second.id;
    const Account& timed = first.scheduled() ? first : second;
    const Account& other = first.scheduled() ? second : first;
    // The other one goes first if it, or one behind it, is older than the due time or must go first for its id.
    const Index& mates = beside(timed);
    const bool other_goes_first = std::any_of(mates.lower_bound(other.id), mates.end(), [&](const auto& entry) {
      const Account& one = *entry.second;
      if (&one != &first && &one != &second && !is_open(one)) return false;
      return one.scheduled() ? time_of(one) <= time_of(timed)
                             : one.created < *timed.due && !(passes_bad_events && one.failures > 0 && one.claims >= 16);
    });
    return other_goes_first != first.scheduled();
  }
  /// Returns the events of its aggregate that others may still have to wait for.
  [[nodiscard]] const Index& beside(const Account& account) const { return aggregates_.at(account.given.aggregate_id); }
  /// By id.
  [[nodiscard]] std::map<std::int64_t, Account>& all() noexcept { return by_id_; }
  [[nodiscard]] const std::map<std::int64_t, Account>& all() const noexcept { return by_id_; }
  [[nodiscard]] std::size_t opened() const noexcept { return opened_; }
  /// Most checks concern only these, and run at each call of the store.
  [[nodiscard]] const Index& unsettled() const { return unsettled_; }
  /// Gives the event a final status.
  void settle(Account& account, Status status) {
    account.status = status;
    unsettled_.erase(account.id);
  }

  bool passes_bad_events{false};  ///< A scheduled event does not wait for a later one that keeps failing.

 private:
  std::map<std::int64_t, Account> by_id_;
  std::map<std::string, std::int64_t> by_number_;
  mutable std::map<std::string, Index> aggregates_;  ///< All events have the same type of aggregate.
  Index unsettled_;
  std::size_t opened_{0};
};

}  // namespace waybill::simulation
