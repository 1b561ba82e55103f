#include "sql/scheduled_changes.hpp"

#include <array>

#include "sql/event_row.hpp"
#include "waybill/limits.hpp"

namespace waybill::backends {
namespace {

std::optional<Event> find_by(Statements& statements, std::string_view query, std::string_view event_no) {
  return first_event(statements.named_list(query, 1).add_list(std::array{event_no}));
}

}  // namespace

// The event is first read without a lock. One that a relay has taken is then left alone, and any other is locked by its
// id. On MySQL, a lock by a number that is missing would cover the gap in which other transactions insert theirs. So an
// event that the caller's snapshot does not show is unknown.
ChangeAnswer change_scheduled(Statements& statements, std::string_view event_no, std::optional<Timestamp> due,
                              const LockEvent& lock) {
  detail::require_storable_due_time(due);
  // No event has such a number, and PostgreSQL would abort the transaction.
  if (!utf8_length(event_no) || event_no.find('\0') != std::string_view::npos) return ChangeAnswer::unknown;
  std::optional<Event> event = find_by(statements, "find_numbers", event_no);
  if (!event)
    if (const std::optional<Event> archived = find_by(statements, "find_archived_numbers", event_no))
      return detail::answer_to_change(*archived, due, Timestamp::max());
  if (!event || event->deleted) return ChangeAnswer::unknown;
  if (!detail::has_first_due_time(*event)) return ChangeAnswer::too_late;
  const std::optional<Timestamp> now = lock(*event);
  const ChangeAnswer answer = detail::answer_to_change(*event, due, now.value_or(Timestamp::max()));
  if (answer != ChangeAnswer::done || event->publish_status != Status::pending) return answer;
  Statement& update = statements.named("change_scheduled");
  if (due)
    update.add(Status::pending, due, event->fail_reason);
  else
    update.add(Status::cancelled, event->next_retry_time, detail::kCancelledByApplication);
  update.add(now).add_id(event->id).run();
  return answer;
}

ChangeAnswer change_scheduled(Statements& statements, std::string_view event_no, std::optional<Timestamp> due) {
  return change_scheduled(statements, event_no, due, [&](Event& event) -> std::optional<Timestamp> {
    std::optional<Event> locked = first_event(statements.named("lock_event").add_id(event.id));
    if (!locked || locked->event_no != event.event_no || locked->deleted) return std::nullopt;
    event = std::move(*locked);
    return first_time(statements.named("server_time"));
  });
}

}  // namespace waybill::backends
