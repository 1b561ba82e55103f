#pragma once
// The auditor's own books: what every accepted event must look like, as far as answers and deliveries tell.

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::simulation {

/// One accepted event.
struct Account {
  NewEvent given;
  std::int64_t id{0};
  Status status{Status::pending};
  int failures{0};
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

  // The rest is for write-once, where the row does not tell who has an event or whether it was delivered.
  bool acknowledged{false};     ///< Its destination has told a relay that it is delivered.
  std::uint64_t secured_at{0};  ///< At this moment a relay whose lease was sound heard that its success is stored.
  std::uint64_t ended_at{0};    ///< At this moment its row became final.

  [[nodiscard]] bool dead() const { return status == Status::failed && (failures >= given.max_retry_count || !due); }
  [[nodiscard]] bool settled() const { return status == Status::succeeded || status == Status::cancelled; }
  [[nodiscard]] bool waiting() const { return status == Status::pending || (status == Status::failed && !dead()); }
};

class Accounts {
 public:
  Account& open(const NewEvent& event, std::int64_t id, Timestamp now) {
    Account& account = by_id_[id];
    account.given = event;
    account.id = id;
    account.due = event.next_retry_time;
    account.created = event.create_time.value_or(now);
    account.changed = now;
    by_number_[event.event_no] = id;
    aggregates_[event.aggregate_type + '/' + event.aggregate_id].push_back(id);
    ++opened_;
    return account;
  }
  /// The event has left the store for good.
  void close(std::int64_t id) {
    const Account& account = by_id_.at(id);
    auto& mates = aggregates_[account.given.aggregate_type + '/' + account.given.aggregate_id];
    mates.erase(std::find(mates.begin(), mates.end(), id));
    by_number_.erase(account.given.event_no);
    by_id_.erase(id);
  }

  [[nodiscard]] Account* find(std::int64_t id) {
    const auto found = by_id_.find(id);
    return found == by_id_.end() ? nullptr : &found->second;
  }
  [[nodiscard]] Account* find(const std::string& event_no) {
    const auto found = by_number_.find(event_no);
    return found == by_number_.end() ? nullptr : &by_id_.at(found->second);
  }
  /// Those of its aggregate that were accepted before it and are still in the store.
  [[nodiscard]] std::vector<const Account*> before(const Account& account) const {
    std::vector<const Account*> earlier;
    for (const std::int64_t id : aggregates_.at(account.given.aggregate_type + '/' + account.given.aggregate_id))
      if (id < account.id) earlier.push_back(&by_id_.at(id));
    return earlier;
  }
  /// By id.
  [[nodiscard]] std::map<std::int64_t, Account>& all() noexcept { return by_id_; }
  [[nodiscard]] const std::map<std::int64_t, Account>& all() const noexcept { return by_id_; }
  [[nodiscard]] std::size_t opened() const noexcept { return opened_; }
  [[nodiscard]] std::size_t unsettled() const {
    return static_cast<std::size_t>(
        std::count_if(by_id_.begin(), by_id_.end(), [](const auto& entry) { return !entry.second.settled(); }));
  }

 private:
  std::map<std::int64_t, Account> by_id_;
  std::map<std::string, std::int64_t> by_number_;
  std::map<std::string, std::vector<std::int64_t>> aggregates_;
  std::size_t opened_{0};
};

}  // namespace waybill::simulation
