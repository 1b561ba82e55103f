// Default implementations of methods of ISubscriptionTables. Most serve many subscriptions with one call, by a loop
// over the methods for one; a store overrides them to save round trips.

#include "waybill/subscription_tables.hpp"

#include <algorithm>
#include <numeric>

#include "core/internal/sorting.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill {

auto ISubscriptionTables::timed_after(const PendingPlace& place, std::size_t limit) -> std::vector<Timed> {
  EventFilter pending;
  pending.statuses = {Status::pending};
  std::vector<Event> first;
  Page page{1000, false, std::nullopt, false};
  for (bool more = true; more;) {
    std::vector<Event> read = events(pending, page);
    more = read.size() == page.limit;
    if (more) page.after_id = read.back().id;
    for (Event& event : read)
      if (event.next_retry_time > place.due ||
          (place.after && event.next_retry_time == place.due && is_before(*place.after, event.id)))
        first.push_back(std::move(event));
    sort_items(first, [](const Event& a, const Event& b) { return a.next_retry_time < b.next_retry_time; });
    first.resize(std::min(first.size(), limit));
  }
  std::vector<Timed> found;
  for (const Event& event : first) {
    const std::vector<Mark> mark = marks({&event.id, 1});
    found.push_back({event.id, event.next_retry_time.value_or(Timestamp{}),
                     !mark.empty() && is_offered(mark.front().takers, event, has_fixed_create_time()),
                     is_scheduled(event)});
  }
  return found;
}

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
