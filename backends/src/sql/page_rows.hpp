#pragma once
// Helpers for listing events: the indexes that serve a filter, and reading a page with bounded memory.

#include <algorithm>
#include <cstddef>
#include <vector>

#include "core/internal/sorting.hpp"
#include "sql/event_row.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::backends {

/// An optional index (`indexes=full`) that can find the events of a filter without a scan of the table.
struct FilterIndex {
  std::string_view index;
  std::optional<std::string> EventFilter::*value;  ///< The field that it begins with, or nullptr for create_time.

  [[nodiscard]] bool serves(const EventFilter& filter) const {
    return value != nullptr ? (filter.*value).has_value() : filter.created_from || filter.created_until;
  }
};

inline constexpr FilterIndex kTypeIndex{"idx_event_type_create_time", &EventFilter::event_type};
inline constexpr FilterIndex kTopicIndex{"idx_topic_create_time", &EventFilter::topic};
inline constexpr FilterIndex kTimeIndex{"idx_create_time", nullptr};
inline constexpr FilterIndex kAggregateIndex{"idx_aggregate", &EventFilter::aggregate_type};
inline constexpr std::int64_t kFewEvents = 10'000;  ///< This many events can be read and sorted quickly.
inline constexpr std::int64_t kIdWindow = 20'000;   ///< A range of this many ids can be scanned quickly.

/// Truncates `events`, which are in the page's order, to the page's limits of events and bytes.
inline void cut_page(std::vector<Event>& events, const Page& page) {
  ByteBudget budget(page.max_bytes);
  std::size_t count = 0;
  for (; count < std::min(events.size(), page.limit) && !budget.spent(); ++count) budget.take(events[count]);
  events.resize(count);
}

/// Reads one page from a statement. `before` orders the events, for statements that return several sorted runs.
template <class Before>
[[nodiscard]] std::vector<Event> read_sorted_page(Statement& statement, const Page& page, Before before) {
  std::vector<Event> events;
  ByteBudget budget(page.max_bytes);
  const auto cut = [&] {
    sort_items(events, before);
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
