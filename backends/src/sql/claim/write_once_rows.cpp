// The SQL side of write-once delivery, in which a relay reads new events without claiming them and updates their rows
// only after the delivery. No claim protects a row in between, so each row is locked and checked again before it is
// marked as delivered.

#include "sql/claim/write_once_rows.hpp"

#include <algorithm>
#include <numeric>

#include "core/internal/sorting.hpp"
#include "sql/claim/repetitions.hpp"
#include "sql/counters.hpp"
#include "sql/deletion.hpp"
#include "sql/event_row.hpp"
#include "sql/owed_events.hpp"
#include "sql/positions.hpp"
#include "sql/referenced_rows.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::backends {
namespace {

template <class Visit>
void visit_rows(Statements& statements, std::string_view name, std::span<const std::int64_t> ids, Visit visit) {
  for (const IdPart& part : id_parts(ids))
    for (const Query rows(part.bind(statements.get_for(part, statements.text(name))).streamed()); rows->next();)
      visit(*rows);
}

/// Locks the events' rows and sets `statuses`: `applied` if the row is still the same new event or has already
/// succeeded, `locked` if another transaction holds it, and `fenced` if it has changed or is gone. Returns the events
/// whose rows still have to be written, sorted by their times and then by id.
std::vector<const Completion*> lock_new_rows(Table& table, std::span<const Completion> events,
                                             std::vector<SettleStatus>& statuses) {
  const std::vector<std::size_t> by_id =
      sorted_places(events.size(), [&](std::size_t a, std::size_t b) { return events[a].id < events[b].id; });
  std::vector<std::int64_t> ids;
  ids.reserve(events.size());
  for (const std::size_t at : by_id) ids.push_back(events[at].id);

  std::vector<const Completion*> to_write;
  statuses.assign(events.size(), SettleStatus::locked);
  // Decides the events with this id that are still undecided, which the initial status `locked` stands for.
  const auto set_status = [&](std::int64_t id, const auto& status_of) {
    const auto [first, last] = std::equal_range(ids.begin(), ids.end(), id);
    for (auto one = first; one != last; ++one) {
      const std::size_t at = by_id[static_cast<std::size_t>(one - ids.begin())];
      if (statuses[at] == SettleStatus::locked) statuses[at] = status_of(events[at]);
    }
  };
  // The columns are: 0 id, 1 event_no, 2 status, 3 whether the row is still a new event, and 4 version. The fingerprint
  // of number and version shows whether it is the row that was delivered. An id may be listed twice, and is written
  // once.
  visit_rows(table.rows(), "lock_unclaimed", ids, [&](const Statement& row) {
    bool is_new = row.integer(3) != 0;
    bool has_succeeded = row.integer(2) == static_cast<std::int64_t>(Status::succeeded);
    set_status(row.integer(0), [&](const Completion& event) {
      if (is_new && event.fingerprint == fingerprint_of_number(row.text(1), row.integer(4))) {
        to_write.push_back(&event);
        is_new = false;
        has_succeeded = true;
      }
      return has_succeeded ? SettleStatus::applied : SettleStatus::fenced;
    });
  });
  // SKIP LOCKED does not tell a row that is locked from one that is gone.
  std::vector<std::int64_t> missing;
  for (const std::size_t at : by_id)
    if (statuses[at] == SettleStatus::locked) missing.push_back(events[at].id);
  std::set<std::int64_t> present;
  visit_rows(table.rows(), "present_rows", missing, [&](const Statement& row) { present.insert(row.integer(0)); });
  for (const std::int64_t id : missing)
    if (!present.contains(id)) set_status(id, [](const Completion&) { return SettleStatus::fenced; });

  sort_items(to_write, [](const Completion* a, const Completion* b) {
    return std::tie(a->sent, a->delivered, a->id) < std::tie(b->sent, b->delivered, b->id);
  });
  return to_write;
}

std::vector<std::int64_t> ascending_ids(std::span<const Completion* const> events) {
  std::vector<std::int64_t> ids;
  ids.reserve(events.size());
  for (const Completion* event : events) ids.push_back(event->id);
  std::sort(ids.begin(), ids.end());
  return ids;
}

}  // namespace

bool is_claim_allowed(Statements& statements, const ClaimRequest& request) {
  const ClaimRestriction* restriction = request.restriction;
  if (restriction == nullptr || restriction->note.empty()) return true;
  const auto read = [&] { return first_text(statements.named("lock_note").add(restriction->note)); };
  std::optional<std::string> note = read();
  if (!note && statements.driver().list_places) {
    statements.add_note(restriction->note, "");  // A server can only lock a row that exists.
    note = read();
  }
  return restriction->allows(note.value_or(""));
}

// The query's columns are the id, the aggregate's type and id, and a due time. It returns rows of three kinds: one with
// an aggregate is an unfinished event that blocks that aggregate, from its time on if it has one. One with only a time
// gives the first due time of retries or of scheduled events, and one with only an id is a new event.
NewEvents read_new_events(Statement& list, const NewEventsRequest& request) {
  NewEvents found;
  for (const Query row(list.streamed()); row->next();) {
    const std::optional<Timestamp> due = row->optional_time(3);
    if (due && row->is_null(1)) {
      found.first_due = std::min(found.first_due.value_or(*due), *due);
      continue;
    }
    // The order of ids below 1 differs among the databases.
    found.incomplete = found.incomplete || row->integer(0) < 1;
    if (row->is_null(1))
      found.ids.push_back(row->integer(0));
    else
      found.blockers.push_back({row->integer(0), std::string(row->text(1)), std::string(row->text(2)), due});
  }
  if (!std::is_sorted(found.ids.begin(), found.ids.end())) std::sort(found.ids.begin(), found.ids.end());
  found.incomplete = found.incomplete || found.blockers.size() > request.most_blockers;
  return found;
}

UnclaimedEvents read_rows(Table& table, std::span<const std::int64_t> ids, std::size_t max_bytes,
                          const std::function<bool(const Statement&, Event&)>& needs_repair) {
  UnclaimedEvents read{.looked_at = ids.size()};
  read.events.reserve(ids.size());
  ByteBudget budget(max_bytes);
  visit_rows(table.rows(), "read_unclaimed", ids, [&](const Statement& row) {
    if (budget.spent()) return;
    Event& event = read.events.emplace_back(read_event(row));
    read.needs_claim = needs_repair(row, event) || read.needs_claim;
    budget.take(event);
  });
  if (budget.spent())
    read.looked_at =
        static_cast<std::size_t>(std::upper_bound(ids.begin(), ids.end(), read.events.back().id) - ids.begin());
  read.needs_claim = read.needs_claim || has_archived_duplicates(table, read.events);
  return read;
}

std::vector<SettleStatus> complete_rows(Table& table, std::string_view update, std::span<const Completion> events,
                                        const RollupCursor& rollup_cursor) {
  Statements& statements = table.rows();
  // This locks out rollups. It comes before the rows' locks, in the same order as in a purge.
  const std::int64_t cursor = rollup_cursor ? rollup_cursor() : 0;
  std::vector<SettleStatus> statuses;
  const std::vector<const Completion*> to_write = lock_new_rows(table, events, statuses);
  if (to_write.empty()) return statuses;
  if (has_subscriptions(statements, {})) {
    queue_unoffered_claimed_events(table, read_offered_keys(table, ascending_ids(to_write)));  // As a claim would.
  } else if (rollup_cursor && and_unreferenced({}, statements, kMainTable).empty()) {
    // Where a foreign key may refuse the DELETE, the rows are marked instead, or their events would be sent again.
    purge_delivered_rows(statements, cursor, ascending_ids(to_write), {to_write.back()->sent, to_write.back()->id});
    add_to_counter(statements, "purged", std::ssize(to_write));
    return statuses;
  }
  // Events with the same two times share an UPDATE.
  for (auto next = to_write.begin(); next != to_write.end();) {
    const Completion& first = **next;
    const auto end = std::find_if(next, to_write.end(), [&](const Completion* one) {
      return one->sent != first.sent || one->delivered != first.delivered;
    });
    const std::vector<std::int64_t> ids = ascending_ids({next, end});
    for (const IdPart& part : id_parts(ids))
      part.bind(statements.get_for(part, update).add(first.sent, first.delivered).add_now()).run();
    next = end;
  }
  return statuses;
}

std::optional<Timestamp> SqlWriteOnceTable::last_position() {
  return open_store_.read("claim", [&] { return last_position_time(open_store_.rows()); });
}

std::vector<std::string> SqlWriteOnceTable::note_names(std::string_view prefix) {
  const std::string end = std::string(prefix) + '\x7f';
  return open_store_.read("note", [&] { return texts_of(open_store_.rows().named("note_names").add(prefix, end)); });
}

void SqlWriteOnceTable::erase_notes(std::span<const std::string> names) {
  open_store_.write("set note", [&] {
    for (const std::string& name : names) open_store_.rows().named("erase_note").add(name).run();
  });
}

}  // namespace waybill::backends
