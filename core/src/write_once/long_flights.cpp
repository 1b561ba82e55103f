// Claims the rows of events that are in flight already, so that they no longer need the lease on their partitions.

#include "write_once/connection.hpp"
#include "write_once/late_cancels.hpp"

namespace waybill::write_once {

/// Claims the rows of this worker's open flights of that age or more. One whose row is locked stays open.
void Connection::claim_flights(Duration least_age) {
  std::map<std::string, std::vector<std::int64_t>> by_owner;
  auto locked = lock();
  if (underway_.flights.empty()) return;
  const Timestamp time = now();
  for (const auto& [id, flight] : underway_.flights)
    if (flight.worker == this && flight.is_open() && !flight.lost &&
        !is_recent(flight.completion.sent, time, least_age))
      by_owner[flight.token.owner].push_back(id);
  locked.unlock();
  for (const auto& [owner, ids] : by_owner)
    if (claim_listed(ids, owner).events.size() < ids.size()) mark_unclaimed(ids);
}

/// Finds out why a claim has left the rows of these flights.
void Connection::mark_unclaimed(std::span<const std::int64_t> ids) {
  const auto locked = lock();
  for (const std::int64_t id : ids) {
    const auto found = underway_.flights.find(id);
    if (found == underway_.flights.end() || !found->second.is_open()) continue;
    Flight& flight = found->second;
    const std::vector<Event> rows = table_.read_unclaimed({&id, 1}, 0).events;
    const Event* row = !rows.empty() && EventKeys(rows.front()) == flight.keys ? &rows.front() : nullptr;
    if (row != nullptr && row->publish_status == Status::in_progress && token_of(*row) == flight.token)
      flight.claimed = flight.token;  // The answer to an earlier claim was lost.
    else
      flight.gone = row == nullptr || !is_new_event(*row);
  }
}

// A younger flight may still be waiting in the window. Its settlement tells.
void Connection::note_cancelled_under_way() {
  std::vector<Completion> events;
  auto locked = lock();
  for (const auto& [id, flight] : underway_.flights)
    if (flight.worker == this && flight.gone && !flight.noted && !is_recent(flight.completion.sent, now(), kLongFlight))
      events.push_back(flight.completion);
  locked.unlock();
  note_late_cancels(*inner_, events);
  locked.lock();
  for (const Completion& event : events)
    if (const auto found = underway_.flights.find(event.id); found != underway_.flights.end())
      found->second.noted = true;
}

/// A worker whose window is full makes no claim, and must not keep the partitions from others for that long.
void Connection::give_way() {
  auto locked = lock();
  if (!shared_->has_lease() || shared_->give_way(*inner_, now()) || !shared_->must_claim()) return;
  locked.unlock();
  claim_flights(Duration{0});
  locked.lock();
  (void)shared_->give_way(*inner_, now());
}

}  // namespace waybill::write_once
