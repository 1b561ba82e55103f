// Default implementations of the methods of ISubscriptionTables that serve many subscriptions with one call. They
// mostly loop over the methods for one subscription; a store overrides them to save round trips.

#include "waybill/subscription_tables.hpp"

#include <algorithm>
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

auto ISubscriptionTables::count_scheduled(Timestamp now) -> BySubscription<std::uint64_t> {
  constexpr std::size_t kPage = 1000;
  const auto count_where = [](const auto& read_page, const auto& is_meant) {
    std::uint64_t count = 0;
    for (Walk walk{kPage};;) {
      const auto page = read_page(walk);
      count += static_cast<std::uint64_t>(std::count_if(page.begin(), page.end(), is_meant));
      if (page.size() < kPage) return count;
      walk.after = page.back().event;
    }
  };
  const auto is_queued_ahead = [&](const Queued& one) { return one.since > now; };
  const auto is_held_ahead = [&](const Held& one) {
    return one.queued > now && one.due == one.queued && one.attempts == 0;
  };
  BySubscription<std::uint64_t> found;
  for (const Row& row : rows())
    found.emplace_back(row.id, count_where([&](const Walk& walk) { return queued(row.id, walk); }, is_queued_ahead) +
                                   count_where([&](const Walk& walk) { return held(row.id, walk); }, is_held_ahead));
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
