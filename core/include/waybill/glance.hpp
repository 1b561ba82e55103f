#pragma once
// A cheap, read-only summary of an event (a "glance"), for searches that scan very many rows.

#include <cstdint>
#include <functional>
#include <string_view>

#include "waybill/event.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill {

/// Summarizes an event for searches through very many. Its texts are borrowed, and empty where the row has NULL.
struct EventSummary {
  std::int64_t id{0};
  std::string_view event_no{};
  std::string_view aggregate_type{};
  std::string_view aggregate_id{};
  std::string_view event_type{};
  std::string_view publish_channel{};
  std::string_view topic{};
  std::string_view trace_id{};
  std::string_view fail_reason{};
  bool dead{false};
  Timestamp time{};  ///< The time of the last attempt, or of creation if there was none.

  bool operator==(const EventSummary&) const = default;
};

/// Returns false to end the search. The summary is valid only during the call, which must not use the store.
using SummaryVisitor = std::function<bool(const EventSummary&)>;

/// Returns a summary that borrows the event's texts.
[[nodiscard]] inline EventSummary glance_at(const Event& event) {
  const auto or_empty = [](const auto& text) { return text ? std::string_view{*text} : std::string_view{}; };
  return {event.id,
          event.event_no,
          event.aggregate_type,
          event.aggregate_id,
          event.event_type,
          event.publish_channel,
          or_empty(event.topic),
          or_empty(event.trace_id),
          or_empty(event.fail_reason),
          is_dead(event),
          event.last_publish_time.value_or(event.create_time)};
}

}  // namespace waybill
