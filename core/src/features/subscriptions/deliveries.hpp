#pragma once
// Works out the state of each event's delivery to a subscription, for listings, statistics and commands. No single row
// has that state: it follows from the event's fan-out record, the subscription's queue and its held deliveries. Only
// the last two functions write.

#include "fan_out_record.hpp"
#include "transaction.hpp"

namespace waybill::subscribed {

/// One transaction lists or changes at most this many deliveries.
inline constexpr std::size_t kDeliveriesPerTxn = 500;

[[nodiscard]] Delivery delivery_of(const HeldDelivery& row, const SubscriptionProgress* progress);
/// Returns by event id the deliveries that the subscription has or will get. `marks` are those of the events.
[[nodiscard]] std::unordered_map<Id, Delivery> deliveries_for_events(Transaction& txn,
                                                                     const SubscriptionDefinition& definition,
                                                                     std::span<const Event> events,
                                                                     FanOutRecords& marks);
/// Returns the subscriptions that have or may get a delivery of one of these events, sorted by name.
[[nodiscard]] std::vector<const SubscriptionDefinition*> possible_recipients(Transaction& txn,
                                                                             std::span<const Event> events,
                                                                             FanOutRecords& marks);
/// Counts, for each subscription, the events that it will get but that are not fanned out yet. It looks only at
/// events_awaiting_fan_out(). Those that are scheduled for later are left out.
[[nodiscard]] std::map<Id, Tables::Counts> count_awaiting_fan_out(Transaction& txn);

/// Puts the state of the delivery in place of the event's own.
void overlay_delivery_state(Event& event, const Delivery& delivery, const Subscription& subscription);
/// Returns whether the state that overlay_delivery_state() has given the event matches the filter.
[[nodiscard]] bool matches_state_conditions(const EventFilter& filter, const Event& event, Timestamp now);
[[nodiscard]] bool has_state_conditions(const EventFilter& filter);
/// Returns the filter without its conditions on the state.
[[nodiscard]] EventFilter without_state_conditions(EventFilter filter);

/// Holds one page of a subscription's deliveries that match a filter.
struct DeliveryPage {
  std::vector<Event> events;
  /// If set, there may be more, and the next page starts after this event.
  std::optional<Id> next;
};
/// Returns the next page of matching deliveries. `coming` caches the result of events_awaiting_fan_out() from one page
/// to the next.
[[nodiscard]] DeliveryPage find_delivery_page(Transaction& txn, const SubscriptionDefinition& definition,
                                              const EventFilter& filter, const Page& page, std::optional<Ids>& coming);
/// Implements Subscriptions::query(), with one transaction for each call of find_delivery_page().
[[nodiscard]] std::vector<Event> query_deliveries(IEventRepository& store, Catalog& catalog, std::string_view name,
                                                  const EventFilter& filter, const Page& page);

/// Call it when the store's clock has jumped from `before` to the transaction's time. Leases keep the time that they
/// had left, and the jump adds to no delivery's age.
void adjust_for_clock_jump(Transaction& txn, Timestamp before);
/// Applies Lease::corrected() to the subscription's leases. `unstepped` is the time that the clock would show had it
/// not been set forward, which is normally the present.
void correct_leases_for_clock(Transaction& txn, Id subscription, Timestamp unstepped);

}  // namespace waybill::subscribed
