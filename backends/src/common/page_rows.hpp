#pragma once
// Reading a page of events without holding many more than it takes.

#include <algorithm>
#include <cstddef>
#include <vector>

#include "common/event_row.hpp"
#include "waybill/byte_budget.hpp"

namespace waybill::backends {

/// Leaves of `events`, which are in the page's order, those that it takes.
inline void cut_page(std::vector<Event>& events, const Page& page) {
  ByteBudget budget(page.max_bytes);
  std::size_t count = 0;
  for (; count < std::min(events.size(), page.limit) && !budget.spent(); ++count) budget.take(events[count]);
  events.resize(count);
}

/// The page among the rows of a statement. `before` orders events; it is needed where the rows come in several runs.
template <class Before>
[[nodiscard]] std::vector<Event> page_among(Statement& statement, const Page& page, Before before) {
  std::vector<Event> events;
  ByteBudget budget(page.max_bytes);
  const auto cut = [&] {
    if (!std::is_sorted(events.begin(), events.end(), before)) std::sort(events.begin(), events.end(), before);
    cut_page(events, page);
    budget = ByteBudget(page.max_bytes);
  };
  for (const Query rows(statement.streamed()); rows->next();) {
    budget.take(events.emplace_back(read_event(*rows)));
    if (budget.spent()) cut();
  }
  cut();
  return events;
}

}  // namespace waybill::backends
