// The part of write_once::Connection that deals with slow deliveries; a "flight" is the time from reading an event to
// recording its outcome. A write-once relay sends new events without claiming their rows, so only its lease on the
// partition protects such an event, and the whole partition is kept from other relays until the delivery ends. For a
// long flight the row is therefore claimed after all, which lets the relay give up the partition.

#include "engine/write_once/connection.hpp"
#include "engine/write_once/late_cancels.hpp"

namespace waybill::write_once {

void Connection::claim_slow_events() {
  claim_in_flight_rows(kSlowDeliveryAge);
  report_cancelled_in_flight();
  yield_partitions();
}

/// Claims the rows of this worker's unclaimed events that have been in flight for at least `least_age`. An event whose
/// row is locked stays unclaimed.
void Connection::claim_in_flight_rows(Duration least_age) {
  std::map<std::string, std::vector<std::int64_t>> by_owner;
  auto locked = lock();
  if (active_work_.in_flight_events.empty()) return;
  const Timestamp time = now();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.connection == this && flight.is_unclaimed() && !flight.is_partition_lost &&
        !flight.is_delivered_and_locked && !is_recent(flight.completion.sent, time, least_age))
      by_owner[flight.token.owner].push_back(id);
  locked.unlock();
  for (const auto& [owner, ids] : by_owner)
    if (claim_rows_by_id(ids, owner).events.size() < ids.size()) inspect_unclaimed_rows(ids);
}

/// Reads the rows that a claim has not returned, and records why in their flights. If the row already carries the
/// flight's token, it sets `claim_token`. If the row was deleted or is no longer this pending event, it sets
/// `is_no_longer_new`. Otherwise the row was merely locked, and the flight stays unclaimed.
void Connection::inspect_unclaimed_rows(std::span<const std::int64_t> ids) {
  const auto locked = lock();
  for (const std::int64_t id : ids) {
    const auto found = active_work_.in_flight_events.find(id);
    if (found == active_work_.in_flight_events.end() || !found->second.is_unclaimed()) continue;
    InFlightEvent& flight = found->second;
    const std::vector<Event> rows = table_.read_unclaimed({&id, 1}, 0).events;
    const Event* row = !rows.empty() && EventKeys(rows.front()) == flight.keys ? &rows.front() : nullptr;
    if (row != nullptr && row->publish_status == Status::in_progress && token_of(*row) == flight.token)
      flight.claim_token = flight.token;  // The answer to an earlier claim was lost.
    else
      flight.is_no_longer_new = row == nullptr || !is_new_event(*row);
  }
}

// Lists as late cancels the events whose rows were cancelled during a long flight. A younger event may still be waiting
// for its turn to be sent, so its settlement decides.
void Connection::report_cancelled_in_flight() {
  std::vector<Completion> events;
  auto locked = lock();
  for (const auto& [id, flight] : active_work_.in_flight_events)
    if (flight.connection == this && flight.is_no_longer_new && !flight.cancel_reported &&
        !is_recent(flight.completion.sent, now(), kSlowDeliveryAge))
      events.push_back(flight.completion);
  locked.unlock();
  note_late_cancels(*inner_, events);
  locked.lock();
  for (const Completion& event : events)
    if (const auto found = active_work_.in_flight_events.find(event.id); found != active_work_.in_flight_events.end())
      found->second.cancel_reported = true;
}

/// Gives up the partitions if the relay must go back to claiming every row (Shared::must_claim_rows()). That is
/// possible only when no event in flight is unclaimed, so if the first try fails, it claims this worker's rows and
/// tries again. This can't be left to the next claim, because a worker that is busy with slow deliveries makes none for
/// a long time.
void Connection::yield_partitions() {
  auto locked = lock();
  if (!shared_->has_lease() || shared_->yield_partitions(*inner_, now()) || !shared_->must_claim_rows()) return;
  locked.unlock();
  claim_in_flight_rows(Duration{0});
  locked.lock();
  (void)shared_->yield_partitions(*inner_, now());
}

}  // namespace waybill::write_once
