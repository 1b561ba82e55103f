#pragma once
// Counts and samples the backlog of an in-memory database. The caller holds its lock.

#include <algorithm>

#include "core/internal/store_services.hpp"
#include "memory_database.hpp"
#include "waybill/store_logic.hpp"

namespace waybill::in_memory {

[[nodiscard]] inline Backlog backlog_of(const MemoryTable& table) {
  Backlog backlog{table.fresh().size() + table.scheduled().size(), table.leases().size(), table.retries().size(),
                  std::nullopt, table.dead().size()};
  for (const std::int64_t id : table.ids()) {
    const Event& event = table.at(id);
    if (is_final(event.publish_status) || is_dead(event)) continue;
    backlog.oldest = event.create_time;
    break;
  }
  return backlog;
}

/// Implements StoreServices::count_scheduled().
[[nodiscard]] inline detail::CountsByChannel scheduled_of(const MemoryTable& table, const EventFilter& filter,
                                                          Timestamp now) {
  detail::CountsByChannel counts;
  for (const auto& [due, id] : table.scheduled())
    if (const Event& event = table.at(id); !holds_aggregate(event, now) && matches(filter, event, now))
      ++counts[{event.publish_channel, event.topic}];
  return counts;
}

/// Implements IEventRepository::sample_backlog().
[[nodiscard]] inline std::vector<Event> sample_of(const MemoryTable& table, std::size_t limit) {
  IdSet ids;
  for (auto id = table.fresh().begin(); id != table.fresh().end() && ids.size() < limit; ++id) ids.insert(*id);
  for (const IdsByTime* timed : {&table.scheduled(), &table.retries(), &table.leases()})
    std::for_each_n(timed->begin(), std::min(limit, timed->size()), [&](const auto& one) { ids.insert(one.second); });
  std::vector<Event> events;
  events.reserve(ids.size());
  for (const std::int64_t id : ids) std::string().swap(events.emplace_back(table.at(id)).event_payload);
  return events;
}

}  // namespace waybill::in_memory
