#pragma once
// These functions show what became of events for a subscription. Only the last two write.

#include "fan_out_record.hpp"
#include "transaction.hpp"

namespace waybill::subscribed {

/// One transaction lists or changes at most so many deliveries.
inline constexpr std::size_t kRowsAtOnce = 500;

[[nodiscard]] Delivery delivery_of(const Held& row, const Progress* progress);
/// Returns by event id the deliveries that the subscription has or will get. `marks` are those of the events.
[[nodiscard]] std::unordered_map<Id, Delivery> deliveries_among(Transaction& txn, const Definition& definition,
                                                                std::span<const Event> events, Marks& marks);
/// Returns the subscriptions that have or may get a delivery of one of these events, sorted by name.
[[nodiscard]] std::vector<const Definition*> concerned_with(Transaction& txn, std::span<const Event> events,
                                                            Marks& marks);
/// Counts for each subscription the events that it will get but was not offered yet, among those of coming_events().
[[nodiscard]] std::map<Id, Tables::Counts> count_coming(Transaction& txn);

/// Puts the state of the delivery in place of the event's own.
void show_delivery(Event& event, const Delivery& delivery, const Subscription& subscription);
/// Returns whether the state that show_delivery() has given the event matches the filter.
[[nodiscard]] bool fits_state(const EventFilter& filter, const Event& event, Timestamp now);
[[nodiscard]] bool asks_for_state(const EventFilter& filter);
/// Returns the filter without its conditions on the state.
[[nodiscard]] EventFilter content_of(EventFilter filter);

/// Holds one page of a subscription's deliveries that match a filter.
struct Found {
  std::vector<Event> events;
  std::optional<Id> next;  ///< There may be more behind this event.
};
/// `coming` keeps coming_events() from one page to the next.
[[nodiscard]] Found find_some(Transaction& txn, const Definition& definition, const EventFilter& filter,
                              const Page& page, std::optional<Ids>& coming);

/// Call it when the store's clock has jumped from `before` to the transaction's time. Leases keep the time that they
/// had left, and the jump adds to no delivery's age.
void follow_step_forward(Transaction& txn, Timestamp before);
/// Applies Lease::corrected() to the subscription's leases. Without a step forward, `unstepped` is the present.
void correct_leases(Transaction& txn, Id subscription, Timestamp unstepped);

}  // namespace waybill::subscribed
