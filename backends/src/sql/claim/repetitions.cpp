// Handles a "repetition": a row of the outbox whose event number or id is already in the archive. The row is detected
// when it is claimed or archived, and its number is changed to `NUMBER#ID`.

#include "sql/claim/repetitions.hpp"

#include "sql/deletion.hpp"
#include "sql/owed_events.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

bool finds_a_row(Statement& query) { return Query(query)->next(); }

/// Returns the events' numbers that are in the archive, or none if this user may not read it.
std::set<std::string> archived_event_numbers(Table& table, std::span<const Event> events) {
  std::set<std::string> numbers;
  if (events.empty() || !table.traits().archive) return numbers;
  Statements& upkeep = table.upkeep();
  tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
    if (upkeep.integer(upkeep.text("archive_in_use")) == 0) return;
    in_parts(events, [&](std::span<const Event> part) {
      Statement& query = upkeep.named_list("archived_numbers", part.size());
      query.add_list(part, [](const Event& event) { return std::string_view(event.event_no); });
      for (const Query row(query); row->next();) numbers.emplace(row->text(0));
    });
  });
  return numbers;
}

/// Returns `NUMBER#ID`, counting the ID up until neither the table nor the archive has that number.
std::string unused_event_number(Statements& upkeep, std::string_view number, std::int64_t id) {
  constexpr std::size_t kLongest = 64;
  for (auto suffix = static_cast<std::uint64_t>(id);; ++suffix) {
    const std::string end = "#" + std::to_string(suffix);
    std::size_t bytes = 0;
    // The number is cut at a character boundary.
    for (std::size_t room = kLongest - end.size(); bytes < number.size(); ++bytes)
      if ((static_cast<unsigned char>(number[bytes]) & 0xC0U) != 0x80U && room-- == 0) break;
    std::string free = std::string(number.substr(0, bytes)) + end;
    if (!finds_a_row(upkeep.named("find").add(free)) && !finds_a_row(upkeep.named("find_archived").add(free)))
      return free;
  }
}

/// Renumbers a claimed repetition and ends it without a delivery. It is cancelled if its content equals that of the
/// archived event. Otherwise it becomes dead, and is added to `claimed.dead`.
void resolve_archived_duplicate(Table& table, Event event, ClaimResult& claimed) {
  const std::string number = unused_event_number(table.upkeep(), event.event_no, event.id);
  table.upkeep().named("renumber").add(number).add_id(event.id).run();
  // After the renumbering, the old number finds the archived event.
  const std::optional<Event> first = table.find(event.event_no);
  const bool same = first && content_difference(*first, event).empty();
  const std::string reason = std::string(same ? "duplicate of" : "conflict with") + " the archived event " +
                             event.event_no + ": its number was inserted again";
  const Status status = same ? Status::cancelled : Status::failed;
  table.rows().named("set_aside").add(number, status, reason, event.update_time).add_id(event.id).run();
  const std::span<const std::int64_t> ids(&event.id, 1);
  table.show(ids);
  if (same) return note_changed(table, ids);
  event.event_no = number;
  event.publish_status = status;
  event.fail_reason = reason;
  queue_unoffered_claimed_events(table, std::span(&event, 1));
  claimed.dead.push_back(std::move(event));
}

}  // namespace

void remove_archived_duplicates(Table& table, ClaimResult& claimed) {
  const std::set<std::string> archived = archived_event_numbers(table, claimed.events);
  if (archived.empty()) return;
  std::vector<Event> kept;
  for (Event& event : claimed.events) {
    if (archived.contains(event.event_no))
      resolve_archived_duplicate(table, std::move(event), claimed);
    else
      kept.push_back(std::move(event));
  }
  claimed.events = std::move(kept);
  claimed.more = true;
}

bool has_archived_duplicates(Table& table, std::span<const Event> events) {
  return !archived_event_numbers(table, events).empty();
}

std::vector<Event> with_duplicates_cancelled(Table& table, std::vector<Event> events) {
  const std::set<std::string> archived = archived_event_numbers(table, events);
  for (Event& event : events)
    if (event.publish_status == Status::pending && archived.contains(event.event_no))
      event.publish_status = Status::cancelled;
  return events;
}

// Copies a row to the archive, under a free number or id if its own is taken there. The statement takes those two as
// parameters, and {others} lists the columns after them.
void archive_apart(Statements& upkeep, std::int64_t id) {
  constexpr std::string_view kRenamed = "id, event_no, ";
  std::string number = first_text(upkeep.named("number_of_row").add_id(id)).value_or("");
  if (finds_a_row(upkeep.named("find_archived").add(number))) number = unused_event_number(upkeep, number, id);
  auto archive_id = static_cast<std::uint64_t>(id);
  const auto is_taken = [&] {
    return finds_a_row(upkeep.named("archived_id").add_id(static_cast<std::int64_t>(archive_id)));
  };
  if (is_taken()) {
    queue_days_of(upkeep, {&id, 1});  // The rollup must not count it under both ids.
    Statement& highest = upkeep.get(upkeep.text("highest_id"), nullptr, {{"table", "biz_outbox_event_archive"}});
    for (archive_id = static_cast<std::uint64_t>(first_integer(highest).value_or(0)); is_taken();) ++archive_id;
  }
  const std::string_view others = std::string_view(upkeep.texts().columns).substr(kRenamed.size());
  Statement& copy = upkeep.get(upkeep.text("archive_copy_as"), nullptr, {{"others", others}});
  copy.add_id(static_cast<std::int64_t>(archive_id)).add(number).add_now().add_id(id).run();
}

}  // namespace waybill::backends
