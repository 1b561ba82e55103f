// Finds the pending events that have not been offered to the subscriptions yet.

#include <array>
#include <deque>

#include "common/subscription_changes.hpp"
#include "common/subscription_tables.hpp"

namespace waybill::backends {
namespace {

/// A row of pending_marks or pending_marks_before.
struct PendingRow {
  std::int64_t id{0};
  Timestamp due{};
  bool is_offered{false};
};

std::vector<PendingRow> pending_rows(Table& table, Statement& look) {
  Event event;
  return rows_of(look, [&](const Statement& row) {
    event.event_no = row.text(2);
    event.aggregate_id = row.text(3);
    event.event_type = row.text(4);
    event.create_time = row.time(5);
    return PendingRow{row.integer(0), row.is_null(6) ? Timestamp{} : row.time(6),
                      !row.is_null(1) && is_offered(row.text(1), event, has_fixed_create_time(table))};
  });
}

/// Returns the pending events after `place` that have its due time, or with `later` those of all later times.
std::vector<PendingRow> pending_from(Table& table, const ISubscriptionTables::PendingPlace& place, bool later,
                                     std::size_t limit) {
  constexpr std::array<std::string_view, 4> kDue{"IS NULL", "= ?", "IS NOT NULL", "> ?"};
  const std::size_t form = (later ? 2U : 0U) + (place.due ? 1U : 0U);
  Statements& statements = table.rows();
  Statement& look = statements.get(statements.text("pending_marks"), nullptr,
                                   {{"due", kDue.at(form)}, {"order", later ? "next_retry_time, id" : "id"}}, form);
  look.add(table.traits().name);
  if (place.due) look.add(*place.due);
  return pending_rows(table, add_walk(look, {limit, later ? std::nullopt : place.after}, has_signed_ids(statements)));
}

/// Walks back from the event through its aggregate, adding events to `found`, until it meets an offered one; all
/// earlier ones were offered with that. Returns its id, or nullopt at the start of the aggregate.
std::optional<std::int64_t> walk_back(Table& table, const Event& event, std::size_t most,
                                      ISubscriptionTables::Ids& found) {
  constexpr std::size_t kLargestPage = 1024;
  std::deque<std::int64_t> ids;
  std::optional<std::int64_t> stop;
  ISubscriptionTables::Walk walk{2, event.id, true};
  for (bool more = true; more && !stop; walk.limit = std::min(8 * walk.limit, kLargestPage)) {
    Statement& look = table.rows().named("pending_marks_before");
    look.add(table.traits().name, event.aggregate_type, event.aggregate_id);
    const std::vector<PendingRow> rows = pending_rows(table, add_walk(look, walk, has_signed_ids(table.rows())));
    for (auto row = rows.begin(); row != rows.end() && !stop; ++row) {
      walk.after = row->id;
      row->is_offered ? void(stop = row->id) : ids.push_back(row->id);
      if (ids.size() > most) ids.pop_front();
    }
    more = rows.size() == walk.limit;
  }
  found.insert(found.end(), ids.begin(), ids.end());
  return stop;
}

}  // namespace

SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered(std::optional<PendingPlace>& place, std::size_t limit) {
  Table& table = open_.table();
  // The unmarked rows may not be in rows() yet. But only rows() reveals a row that reuses an id and its mark.
  Ids ids = place ? Ids{} : table.unmarked_rows().value_or(Ids{});
  const PendingPlace from = std::exchange(place, std::nullopt).value_or(PendingPlace{});
  for (const bool later : {false, true}) {
    const std::vector<PendingRow> rows = pending_from(table, from, later, limit);
    for (const PendingRow& row : rows)
      if (!row.is_offered) ids.push_back(row.id);
    if (rows.size() < limit) continue;
    place = PendingPlace{later ? rows.back().due : from.due, rows.back().id};
    break;
  }
  return ids;
}

SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered_before(std::span<const Event* const> events,
                                                                   std::size_t limit) {
  Table& table = open_.table();
  if (std::optional<Ids> unmarked = table.unmarked_rows()) return std::move(*unmarked);
  // A dialect that has this query creates the index when order is first needed.
  if (!table.rows().driver().text("order_index").empty()) named("order_index").run();
  std::vector<const Event*> latest_first(events.begin(), events.end());
  std::sort(latest_first.begin(), latest_first.end(),
            [&](const Event* a, const Event* b) { return is_before(b->id, a->id); });
  std::map<std::pair<std::string_view, std::string_view>, std::optional<Id>> stops;  // For each aggregate.
  Ids found;
  for (const Event* event : latest_first) {
    const auto [stop, is_first] = stops.try_emplace({event->aggregate_type, event->aggregate_id});
    if (is_first || is_before(event->id, stop->second.value_or(event->id)))
      stop->second = walk_back(table, *event, limit, found);
  }
  return found;
}

}  // namespace waybill::backends
