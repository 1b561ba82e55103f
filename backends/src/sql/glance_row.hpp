#pragma once
// Reads event summaries (EventSummary) for a search through many events. A summary has the labels that a search
// looks at, and no payload or headers.

#include <string>

#include "sql/sql_template.hpp"
#include "sql/statement.hpp"
#include "waybill/glance.hpp"

namespace waybill::backends {

/// Returns the SELECT list for read_glance(). It has the columns of kEventColumns in the same positions, with an empty
/// text in place of each one that a summary does not need.
[[nodiscard]] inline std::string glance_columns(const TableTexts& texts) {
  std::string columns = texts.listed_columns(false);
  for (const std::string_view name : {" event_source,", " routing_key,", " event_headers,", " locked_by,", " remark,"})
    if (const std::size_t at = columns.find(name); at != std::string::npos) columns.replace(at, name.size(), " '',");
  return columns;
}

/// Returns what glance_at(read_event(row)) would, without copying. The result is valid until the next row.
[[nodiscard]] inline EventSummary read_glance(const Statement& row) {
  DeliveryState state;
  state.publish_status = static_cast<Status>(row.integer(12));
  if (state.publish_status == Status::failed) {
    state.retry_count = static_cast<std::int32_t>(row.integer(13));
    state.max_retry_count = static_cast<std::int32_t>(row.integer(14));
    state.next_retry_time = row.optional_time(15);
  }
  return {.id = row.integer(0),
          .event_no = row.text(1),
          .aggregate_type = row.text(2),
          .aggregate_id = row.text(3),
          .event_type = row.text(4),
          .publish_channel = row.text(7),
          .topic = row.text(8),
          .trace_id = row.text(21),
          .fail_reason = row.text(20),
          .dead = is_dead(state),
          .time = row.time(row.is_null(18) ? 25 : 18)};
}

}  // namespace waybill::backends
