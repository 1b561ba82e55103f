#pragma once
// The filter and the paging by which queries and operator commands select events.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event.hpp"

namespace waybill {

/// Selects the events of a query or a command. All conditions that are set must hold. Deleted events never match.
struct EventFilter {
  std::vector<Status> statuses;  ///< An event must have one of these. An empty list allows all.
  std::optional<bool> dead;
  bool due{false};            ///< Selects failed or pending events that are due now and not dead.
  bool lease_expired{false};  ///< Selects events in progress whose lease has run out.
  std::optional<std::string> event_no;
  std::optional<std::string> aggregate_type;
  std::optional<std::string> aggregate_id;
  std::optional<std::string> event_type;
  std::optional<std::string> topic;
  std::optional<std::string> publish_channel;
  std::optional<std::string> trace_id;
  std::optional<Timestamp> created_from;   ///< This bound is inclusive.
  std::optional<Timestamp> created_until;  ///< This bound is exclusive.
  std::optional<std::int32_t> min_retry_count;
  std::optional<std::vector<std::int64_t>> ids{};  ///< List a few hundred at most.
};

/// Returns the filter for the events that are neither finished nor dead: the backlog, and those scheduled for later.
[[nodiscard]] inline EventFilter unfinished_events() {
  EventFilter filter;
  filter.statuses = {Status::pending, Status::in_progress, Status::failed};
  filter.dead = false;
  return filter;
}

/// Asks for one page of results, in the order of the ids.
struct Page {
  std::size_t limit{100};
  bool newest_first{false};
  std::optional<std::int64_t> after_id;  ///< Give the last id of the previous page, if there was one.
  bool payloads{true};                   ///< If it is false, the store may return empty payloads.
  std::size_t max_bytes{0};  ///< A page ends with the event that reaches this size (see is_full()). 0 is no limit.
};

}  // namespace waybill
