#pragma once
// Applies filters and pages to the rows of an in-memory database.

#include <algorithm>

#include "memory_database.hpp"
#include "waybill/byte_budget.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::in_memory {

[[nodiscard]] inline bool matches_if_set(const std::optional<std::string>& wanted,
                                         const std::optional<std::string>& value) {
  return !wanted || wanted == value;
}

[[nodiscard]] inline bool matches(const EventFilter& filter, const Event& event, Timestamp now) {
  if (filter.ids && std::find(filter.ids->begin(), filter.ids->end(), event.id) == filter.ids->end()) return false;
  if (!filter.statuses.empty() &&
      std::find(filter.statuses.begin(), filter.statuses.end(), event.publish_status) == filter.statuses.end())
    return false;
  if (filter.dead && *filter.dead != is_dead(event)) return false;
  if (filter.due && !is_claimable(event, now)) return false;
  if (filter.lease_expired && !(event.publish_status == Status::in_progress && event.lock_until <= now)) return false;
  return matches_if_set(filter.event_no, event.event_no) &&
         matches_if_set(filter.aggregate_type, event.aggregate_type) &&
         matches_if_set(filter.aggregate_id, event.aggregate_id) &&
         matches_if_set(filter.event_type, event.event_type) && matches_if_set(filter.topic, event.topic) &&
         matches_if_set(filter.publish_channel, event.publish_channel) &&
         matches_if_set(filter.trace_id, event.trace_id) &&
         (!filter.created_from || event.create_time >= *filter.created_from) &&
         (!filter.created_until || event.create_time < *filter.created_until) &&
         (!filter.min_retry_count || event.retry_count >= *filter.min_retry_count);
}

[[nodiscard]] inline Event without_payload(Event event) {
  std::string().swap(event.event_payload);  // clear() would keep the memory.
  return event;
}

[[nodiscard]] inline std::vector<Event> page_of(const MemoryTable& table, const EventFilter& filter, const Page& page,
                                                Timestamp now) {
  std::vector<Event> events;
  const auto collect = [&](auto id, auto end) {
    for (ByteBudget budget(page.max_bytes); id != end && events.size() < page.limit && !budget.spent(); ++id)
      if (const Event& event = table.at(*id); matches(filter, event, now))
        budget.take(events.emplace_back(page.payloads ? event : without_payload(event)));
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
  return events;
}

[[nodiscard]] inline bool is_old(const Event& event, Timestamp before) {
  return is_final(event.publish_status) && event.update_time < before;
}

/// Returns the ids of the first `limit` finished rows, last changed before `before`, that no subscription needs.
[[nodiscard]] inline std::vector<std::int64_t> old_ids(const MemoryDatabase& database, Timestamp before,
                                                       std::size_t limit) {
  const MemoryTable& table = database.table;
  std::vector<std::int64_t> ids;
  std::size_t finished = table.ids().size() - table.unsettled_count();  // In a queue they are at the front.
  for (auto id = table.ids().begin(); id != table.ids().end() && ids.size() < limit && finished > 0; ++id) {
    const Event& event = table.at(*id);
    if (is_final(event.publish_status)) --finished;
    if (is_old(event, before) && !database.subscriptions.is_event_needed(*id)) ids.push_back(*id);
  }
  return ids;
}

[[nodiscard]] inline Stats stats_of(const MemoryTable& table, const StatsRequest& request, Timestamp now) {
  EventFilter filter;
  filter.event_type = request.event_type;
  filter.topic = request.topic;
  filter.created_from = request.created_from;
  filter.created_until = request.created_until;
  Stats stats;
  for (const std::int64_t id : table.ids()) {
    const Event& event = table.at(id);
    if (!matches(filter, event, now)) continue;
    ++stats.by_status[static_cast<std::size_t>(event.publish_status)];
    if (is_dead(event)) ++stats.dead;
    if (event.publish_status == Status::pending && !stats.oldest_pending) stats.oldest_pending = event.create_time;
  }
  return stats;
}

}  // namespace waybill::in_memory
