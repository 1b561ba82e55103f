#pragma once
// Filters and helpers for reading events, shared by the services of stores and by the operator's commands.

#include <algorithm>

#include "waybill/event_repository.hpp"

namespace waybill {

[[nodiscard]] inline EventFilter events_with(std::vector<Status> statuses) {
  EventFilter filter;
  filter.statuses = std::move(statuses);
  return filter;
}

[[nodiscard]] inline EventFilter finished_events() { return events_with({Status::succeeded, Status::cancelled}); }

/// Passes the events of a page of any size to `visit`, without their payloads, until that returns false. They are read
/// in small parts, each by `query(part)`.
template <class Visit, class Query>
void visit_by_pages(Page page, Visit visit, Query query) {
  constexpr std::size_t kAtOnce = 500;
  page.payloads = false;
  for (std::size_t left = page.limit; left > 0; left -= page.limit) {
    page.limit = std::min(left, kAtOnce);
    std::vector<Event> events = query(page);
    if (!events.empty()) page.after_id = events.back().id;
    for (Event& event : events)
      if (!visit(event)) return;
    if (events.size() < page.limit) return;
  }
}

/// Works like IEventRepository::scan(), with `query(page)` for the events of each page.
template <class Query>
void scan_by_pages(Page page, const SummaryVisitor& visit, Query query) {
  visit_by_pages(
      page, [&](const Event& event) { return visit(glance_at(event)); }, query);
}

/// Passes all events that match to `visit`, by rising id and without their payloads, until that returns false.
inline void visit_events(IEventRepository& store, const EventFilter& filter, const std::function<bool(Event&)>& visit) {
  visit_by_pages({SIZE_MAX, false, {}}, std::cref(visit), [&](const Page& part) { return store.query(filter, part); });
}

inline void for_each_event(IEventRepository& store, const EventFilter& filter, const std::function<void(Event&)>& use) {
  visit_events(store, filter, [&](Event& event) {
    use(event);
    return true;
  });
}

}  // namespace waybill
