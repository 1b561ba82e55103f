// Default implementations of the methods of ISubscriptionTables that serve many subscriptions with one call. They
// mostly loop over the methods for one subscription; a store overrides them to save round trips.

#include "waybill/subscription_tables.hpp"

#include <numeric>

namespace waybill {

auto ISubscriptionTables::states(IdList subscriptions) -> BySubscription<std::string> {
  BySubscription<std::string> found;
  for (const Id id : subscriptions)
    if (std::optional<std::string> text = state(id)) found.emplace_back(id, std::move(*text));
  return found;
}

void ISubscriptionTables::set_states(const BySubscription<std::string>& states) {
  for (const auto& [id, text] : states) set_state(id, text, false);
}

auto ISubscriptionTables::fronts(const BySubscription<std::size_t>& limits) -> std::vector<Front> {
  std::vector<Front> found;
  for (const auto& [id, limit] : limits) {
    Front& front = found.emplace_back(Front{queued(id, {limit})});
    if (held(id, {1}).empty()) continue;
    const std::vector<Held> first = held_by_time(id, Held::kNever, 1);
    front.first_due = first.empty() ? Held::kNever : first.front().due;
  }
  return found;
}

void ISubscriptionTables::enqueue_all(const BySubscription<Queued>& deliveries) {
  for (auto next = deliveries.begin(); next != deliveries.end();) {
    const auto [id, first] = *next;
    Ids events;
    for (; next != deliveries.end() && next->first == id && next->second.since == first.since; ++next)
      events.push_back(next->second.event);
    enqueue(id, events, first.since);
  }
}

void ISubscriptionTables::dequeue_all(const BySubscription<Id>& deliveries) {
  for (auto next = deliveries.begin(); next != deliveries.end();) {
    const Id id = next->first;
    Ids events;
    for (; next != deliveries.end() && next->first == id; ++next) events.push_back(next->second);
    dequeue(id, events);
  }
}

auto ISubscriptionTables::counts() -> BySubscription<Counts> {
  BySubscription<Counts> found;
  for (const Row& row : rows()) found.emplace_back(row.id, count(row.id));
  return found;
}

auto ISubscriptionTables::oldest_times() -> BySubscription<Timestamp> {
  BySubscription<Timestamp> found;
  for (const Row& row : rows()) found.emplace_back(row.id, Timestamp::min());
  return found;
}

auto ISubscriptionTables::history_pages_between(IdList subscriptions, Id first, Id last)
    -> BySubscription<HistoryPage> {
  Ids numbers(static_cast<std::size_t>(last - first + 1));
  std::iota(numbers.begin(), numbers.end(), first);
  BySubscription<HistoryPage> found;
  for (const Id id : subscriptions)
    for (HistoryPage& page : history_pages(id, numbers)) found.emplace_back(id, std::move(page));
  return found;
}

}  // namespace waybill
