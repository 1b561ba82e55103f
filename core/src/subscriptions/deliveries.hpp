#pragma once
// What became of events for a subscription, as people are shown it. Nothing here writes.

#include "fan_out_record.hpp"
#include "transaction.hpp"

namespace waybill::subscribed {

/// How many deliveries one transaction lists or changes.
inline constexpr std::size_t kRowsAtOnce = 500;

/// By event, the deliveries that the subscription was given or is going to get. `marks` are those of the events.
[[nodiscard]] std::unordered_map<Id, Delivery> deliveries_among(Transaction& txn, const Definition& definition,
                                                                std::span<const Event> events, Marks& marks);
/// By subscription, the events that it will get and that were not offered yet, as far as coming_events() finds them.
[[nodiscard]] std::map<Id, Tables::Counts> count_coming(Transaction& txn);

/// Puts the state of the delivery in place of the event's own.
void show_delivery(Event& event, const Delivery& delivery, const Subscription& subscription);
/// Whether the state that show_delivery() has given the event fits the filter.
[[nodiscard]] bool fits_state(const EventFilter& filter, const Event& event, Timestamp now);
[[nodiscard]] bool asks_for_state(const EventFilter& filter);
/// The filter without its conditions on the state.
[[nodiscard]] EventFilter content_of(EventFilter filter);

/// Some of a subscription's deliveries that fit a filter.
struct Found {
  std::vector<Event> events;
  std::optional<Id> next;  ///< There may be more behind this event.
};
/// `coming` keeps coming_events() from one page to the next.
[[nodiscard]] Found find_some(Transaction& txn, const Definition& definition, const EventFilter& filter,
                              const Page& page, std::optional<Ids>& coming);

/// For a relay that has seen the store's clock jump from `before` to the transaction's time. Leases keep the time that
/// they had left, and the step counts for no delivery's age.
void follow_step_forward(Transaction& txn, Timestamp before);

}  // namespace waybill::subscribed
