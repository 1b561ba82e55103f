#pragma once
// The subscription data of an in-memory database.

#include <algorithm>
#include <map>
#include <set>

#include "waybill/subscription_tables.hpp"

namespace waybill {

/// The in-memory counterpart of an SQL store's subscription tables. ISubscriptionTables describes their content: a mark
/// is an event's fan-out record, and each subscription has a queue and a set of held (deferred) deliveries.
struct MemorySubscriptionRows {
  using Id = ISubscriptionTables::Id;
  struct Deliveries {
    std::map<Id, Timestamp> queued;
    std::map<Id, ISubscriptionTables::Held> held;
    // Two indexes of `held`.
    std::set<std::pair<Timestamp, Id>> held_by_due_time;
    std::set<std::pair<Id, Id>> held_by_aggregate;
  };
  struct StoredSubscription {
    ISubscriptionTables::Row row;
    std::string state;
    bool catching_up{false};
  };

  /// Returns whether a subscription still needs the event.
  [[nodiscard]] bool is_event_needed(Id event) const {
    return std::any_of(subscriptions_by_id.begin(), subscriptions_by_id.end(), [&](const auto& one) {
      const auto own = deliveries.find(one.first);
      return one.second.catching_up || !fan_out_records.contains(event) ||
             (own != deliveries.end() && (own->second.queued.contains(event) || own->second.held.contains(event)));
    });
  }

  /// Queues an event that subscriptions would not come across, such as a cancelled one, so that its deliveries follow.
  void note_changed(Id event, Timestamp scheduled_for = {}) {
    if (!subscriptions_by_id.empty())
      deliveries[ISubscriptionTables::kChanged].queued.try_emplace(event, scheduled_for);
  }

  std::map<Id, StoredSubscription> subscriptions_by_id;
  Id last_id{0};
  std::map<Id, std::string> fan_out_records;
  std::map<Id, Deliveries> deliveries;
  std::map<Id, std::map<Id, std::string>> history_pages;  ///< The pages of each subscription.
};

}  // namespace waybill
