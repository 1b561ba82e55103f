#pragma once
// Filters and helpers for reading events, shared by the default methods of the store interfaces and by the operator's
// commands.

#include <algorithm>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns the filter for the backlog: the events that are neither finished nor dead.
[[nodiscard]] inline EventFilter unfinished_events() {
  EventFilter filter;
  filter.statuses = {Status::pending, Status::in_progress, Status::failed};
  filter.dead = false;
  return filter;
}

/// Returns whether the event's first attempt has a time of its own, and has not ended. An attempt overwrites that time.
[[nodiscard]] inline bool is_scheduled(const Event& event) {
  const bool is_first = event.publish_status == Status::in_progress ? event.version == 1 : !event.last_publish_time;
  return is_first && event.retry_count == 0 && event.next_retry_time > event.create_time;
}

/// Returns the time from which an unfinished event's age runs.
[[nodiscard]] inline Timestamp waiting_since(const Event& event) {
  return is_scheduled(event) ? event.next_retry_time.value_or(event.create_time) : event.create_time;
}

/// Works like IEventQueries::scan(), with `query(page)` for the events of each page.
template <class Query>
void scan_by_pages(Page page, const SummaryVisitor& visit, Query query) {
  constexpr std::size_t kAtOnce = 500;
  page.payloads = false;
  for (std::size_t left = page.limit; left > 0; left -= page.limit) {
    page.limit = std::min(left, kAtOnce);
    const std::vector<Event> events = query(page);
    for (const Event& event : events)
      if (!visit(glance_at(event))) return;
    if (events.size() < page.limit) return;
    page.after_id = events.back().id;
  }
}

}  // namespace waybill
