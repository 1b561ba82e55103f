#pragma once
// Which events a question or a command is about.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event.hpp"

namespace waybill {

/// Conditions are joined by "and"; what is not set does not matter. Deleted events never match.
struct EventFilter {
  std::vector<Status> statuses;  ///< any of these; empty: all
  std::optional<bool> dead;
  bool due{false};            ///< failed or pending, due now, not dead
  bool lease_expired{false};  ///< in progress, lease ran out
  std::optional<std::string> event_no;
  std::optional<std::string> aggregate_type;
  std::optional<std::string> aggregate_id;
  std::optional<std::string> event_type;
  std::optional<std::string> topic;
  std::optional<std::string> publish_channel;
  std::optional<std::string> trace_id;
  std::optional<Timestamp> created_from;   ///< inclusive
  std::optional<Timestamp> created_until;  ///< exclusive
  std::optional<std::int32_t> min_retry_count;
  std::optional<std::vector<std::int64_t>> ids{};  ///< any of these, a few hundred at most. Built-in stores heed it
};

/// Keyset paging by id.
struct Page {
  std::size_t limit{100};
  bool newest_first{false};
  std::optional<std::int64_t> after_id;  ///< the last id of the page before
  bool payloads{true};                   ///< false: payloads are not needed, and may come back empty
  std::size_t max_bytes{0};  ///< a page ends with the event that reaches them (is_full, byte_budget.hpp); 0: never
};

}  // namespace waybill
