#pragma once
// Applies filters and pages to the rows of an in-memory database.

#include <algorithm>

#include "core/internal/store_services.hpp"
#include "memory_database.hpp"
#include "waybill/store_logic.hpp"

namespace waybill::in_memory {

[[nodiscard]] inline std::vector<Event> page_of(const MemoryTable& table, const EventFilter& filter, const Page& page,
                                                Timestamp now) {
  PageSelector selector(filter, page, now);
  const auto collect = [&](auto id, auto end) {
    while (id != end && selector.offer(table.at(*id))) ++id;
  };
  const IdSet& rows = table.ids();
  auto first = rows.begin();
  auto last = rows.end();
  if (filter.ids && !filter.ids->empty()) {
    const auto [lowest, highest] = std::minmax_element(filter.ids->begin(), filter.ids->end());
    first = rows.lower_bound(*lowest);
    last = rows.upper_bound(*highest);
  }
  if (page.newest_first)
    collect(std::make_reverse_iterator(page.after_id ? rows.lower_bound(*page.after_id) : last),
            page.after_id ? rows.rend() : std::make_reverse_iterator(first));
  else
    collect(page.after_id ? rows.upper_bound(*page.after_id) : first, page.after_id ? rows.end() : last);
  return selector.result();
}

/// Returns the ids of the first `limit` events that match. The filter must name its statuses.
[[nodiscard]] inline std::vector<std::int64_t> ids_to_change(const MemoryTable& table, const EventFilter& filter,
                                                             std::size_t limit, Timestamp now) {
  const bool only_waiting = std::all_of(filter.statuses.begin(), filter.statuses.end(), [](Status status) {
    return status == Status::pending || status == Status::failed;
  });
  const IdSet& rows = only_waiting ? table.waiting() : table.ids();
  IdSet listed;
  if (filter.ids)
    for (const std::int64_t id : *filter.ids)
      if (rows.contains(id)) listed.insert(id);
  std::vector<std::int64_t> ids;
  for (const std::int64_t id : filter.ids ? listed : rows) {
    if (ids.size() == limit) break;
    if (matches(filter, table.at(id), now)) ids.push_back(id);
  }
  return ids;
}

/// Returns the ids of the first rows that the request selects and no subscription needs.
[[nodiscard]] inline std::vector<std::int64_t> old_ids(const MemoryDatabase& database, const PurgeRequest& request) {
  const MemoryTable& table = database.table;
  std::vector<std::int64_t> ids;
  std::size_t finished = table.ids().size() - table.unsettled_count();  // In a queue they are at the front.
  for (auto id = table.ids().begin(); id != table.ids().end() && ids.size() < request.limit && finished > 0; ++id) {
    const Event& event = table.at(*id);
    if (is_final(event.publish_status)) --finished;
    if (matches(request, event) && !database.subscriptions.is_event_needed(*id)) ids.push_back(*id);
  }
  return ids;
}

/// Returns all archived events that the request selects, whatever its limit, by the time of their last change.
[[nodiscard]] inline IdsByTime old_in_archive(const MemoryDatabase& database, const PurgeRequest& request) {
  IdsByTime ids;
  for (const std::int64_t id : database.archive.ids())
    if (const Event& event = database.archive.at(id).event; matches(request, event))
      ids.insert({event.update_time, id});
  return ids;
}

[[nodiscard]] inline Stats stats_of(const MemoryTable& table, const StatsRequest& request, Timestamp now) {
  const EventFilter filter = detail::filter_of(request);
  Stats stats;
  for (const std::int64_t id : table.ids())
    if (matches(filter, table.at(id), now)) detail::add_to(stats, table.at(id));
  return stats;
}

}  // namespace waybill::in_memory
