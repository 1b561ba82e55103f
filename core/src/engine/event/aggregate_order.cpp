#include "core/internal/aggregate_order.hpp"

#include "core/internal/sorting.hpp"

namespace waybill {

std::vector<std::int64_t> ids_in_order(std::span<const OrderKey> events) {
  // For each place, the earliest creation from there on.
  std::vector<Timestamp> earliest(events.size() + 1, Timestamp::max());
  std::vector<std::size_t> scheduled;
  for (std::size_t at = events.size(); at-- > 0;)
    earliest[at] = events[at].is_scheduled ? earliest[at + 1] : std::min(earliest[at + 1], events[at].time);
  for (std::size_t at = 0; at < events.size(); ++at)
    if (events[at].is_scheduled) scheduled.push_back(at);
  sort_items(scheduled, [&](std::size_t a, std::size_t b) { return events[a].time < events[b].time; });

  std::vector<std::int64_t> ids;
  std::size_t next = 0;
  const auto add_next = [&] {
    if (!events[next].is_scheduled) ids.push_back(events[next].id);
    ++next;
  };
  for (const std::size_t one : scheduled) {
    while (next < one || earliest[next] < events[one].time) add_next();
    ids.push_back(events[one].id);
  }
  while (next < events.size()) add_next();
  return ids;
}

}  // namespace waybill
