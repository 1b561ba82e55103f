// Reads one page of the events that match a filter, on a database server. Where no single index serves the filter, the
// page is merged from several queries (its "parts").
//
// The braces in the SQL are filled in when a statement is rendered: {now} is the server's time, and {dead} is the
// condition for a failed event that is not tried again (sql/sql_template.cpp). The values of publish_status that
// occur here are 0 (pending), 1 (in progress) and 3 (failed).

#include "sql/remote/remote_list.hpp"

#include <algorithm>

#include "common/requests.hpp"
#include "sql/glance_row.hpp"
#include "sql/page_rows.hpp"
#include "sql/remote/remote_operations.hpp"

namespace waybill::remote {
namespace {

using backends::View;

constexpr std::string_view kIsDueSql =
    "publish_status IN (0, 3) AND NOT {dead} AND (next_retry_time IS NULL OR next_retry_time <= {now})";

std::string status_in_list_sql(const std::vector<Status>& statuses) {
  std::string text;
  for (const Status status : statuses) text += (text.empty() ? "" : ", ") + std::to_string(static_cast<int>(status));
  return "publish_status IN (" + text + ")";
}

/// Returns the statements to list with: those on the unfinished events alone if the filter can match no others, and
/// those on all events otherwise, or if the filter looks events up by a key.
Statements& view_for_filter(Store& store, const EventFilter& filter) {
  const bool by_key = filter.event_no || filter.trace_id || (filter.aggregate_type && filter.aggregate_id);
  const bool any = by_key || !backends::is_about_unsettled(filter);
  return store.table().view(any ? View::listed : View::listed_unfinished);
}

std::vector<Event> read_filtered_page(Store& store, const EventFilter& filter, const Page& page,
                                      std::string_view columns) {
  Statements& view = view_for_filter(store, filter);
  if (view.texts().has_indexes) return store.read_indexed(view, filter, page, columns);
  return read_parts(view, {{conditions_of(filter, page, store.table().traits().signed_ids), ""}}, page, columns);
}

}  // namespace

Conditions conditions_of(const EventFilter& filter, const Page& page, bool signed_ids) {
  Conditions conditions;
  conditions.add("deleted = 0");
  const std::string_view behind = page.newest_first ? "id < ?" : "id > ?";
  if (signed_ids)
    conditions.add_if(behind, page.after_id);
  else if (page.after_id)
    conditions.add_id(behind, *page.after_id);
  if (filter.ids) conditions.add_ids(*filter.ids, signed_ids);
  if (!filter.statuses.empty()) conditions.add(status_in_list_sql(filter.statuses));
  if (filter.dead) conditions.add(*filter.dead ? "{dead}" : "NOT {dead}");
  if (filter.due) conditions.add(kIsDueSql);
  if (filter.lease_expired) conditions.add("publish_status = 1 AND lock_until <= {now}");
  conditions.add_if("event_no = ?", filter.event_no);
  conditions.add_if("aggregate_type = ?", filter.aggregate_type);
  conditions.add_if("aggregate_id = ?", filter.aggregate_id);
  conditions.add_if("event_type = ?", filter.event_type);
  conditions.add_if("topic = ?", filter.topic);
  conditions.add_if("publish_channel = ?", filter.publish_channel);
  conditions.add_if("trace_id = ?", filter.trace_id);
  add_time(conditions, filter);
  if (filter.min_retry_count) conditions.add("retry_count >= ?", std::int64_t{*filter.min_retry_count});
  return conditions;
}

bool may_have(const EventFilter& filter, Status status) { return backends::possible_statuses(filter).contains(status); }

// Joins the parts with UNION ALL, so that one statement, and thus one snapshot, reads them all. Each part returns up to
// a whole page in the order of the ids. Their rows are then merged, and cut to the page.
std::vector<Event> read_parts(Statements& statements, const std::vector<Part>& parts, const Page& page,
                              std::string_view columns) {
  std::string text;
  for (const Part& part : parts) {
    std::vector<backends::Substitution> names{{"columns", columns},
                                              {"index", part.index_hint},
                                              {"conditions", part.conditions.sql()},
                                              {"direction", page.newest_first ? "DESC" : "ASC"}};
    names.insert(names.end(), statements.driver().names.begin(), statements.driver().names.end());
    const std::string one = statements.texts().render(statements.text(part.statement_name), std::move(names));
    if (parts.size() == 1)
      text = one;
    else
      text.append(text.empty() ? "(" : " UNION ALL (").append(one).append(")");
  }
  const auto list = statements.prepare_rendered(std::move(text));
  for (const Part& part : parts) part.conditions.bind(*list).add(page.limit);
  const auto id_before = statements.driver().id_before;
  return backends::read_sorted_page(*list, page, [&](const Event& a, const Event& b) {
    return parts.size() > 1 && (page.newest_first ? id_before(b.id, a.id) : id_before(a.id, b.id));
  });
}

std::vector<Event> list_events(Store& store, const EventFilter& filter, const Page& page) {
  if (page.limit == 0) return {};
  return read_filtered_page(store, filter, page, view_for_filter(store, filter).texts().listed_columns(page.payloads));
}

// Visits the matching events without their payloads, and advances `rest` past each one. The client library buffers a
// whole result, so the events are read in pages. The first pages are small, because most searches end early.
void scan_events(Store& store, const EventFilter& filter, Page& rest, const SummaryVisitor& visit) {
  constexpr std::size_t kFirstPart = 128;
  constexpr std::size_t kLargestPart = 8192;
  const std::string columns = backends::glance_columns(view_for_filter(store, filter).texts());
  for (std::size_t rows = kFirstPart; rest.limit > 0; rows = std::min(4 * rows, kLargestPart)) {
    const Page part{std::min(rows, rest.limit), rest.newest_first, rest.after_id, false};
    const std::vector<Event> events = read_filtered_page(store, filter, part, columns);
    for (const Event& event : events) {
      rest.after_id = event.id;
      --rest.limit;
      if (!visit(glance_at(event))) return;
    }
    if (events.size() < part.limit) return;
  }
}

}  // namespace waybill::remote
