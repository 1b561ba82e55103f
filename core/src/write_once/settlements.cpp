// The settlements of a write-once connection.

#include <algorithm>

#include "waybill/detail/wording.hpp"
#include "write_once/connection.hpp"
#include "write_once/late_cancels.hpp"

namespace waybill::write_once {

// Successes come first: a crash in between then repeats no event that has overtaken a failed one.
std::vector<SettleStatus> Connection::settle(std::span<const Settlement> settlements) {
  Sorted sorted = sort(settlements);
  if (!sorted.never_begun.empty()) forget_late_cancels(*inner_, sorted.never_begun);
  if (!sorted.delivered.empty()) write_delivered(settlements, sorted);
  if (!sorted.unclaimed.empty()) claim_failed(settlements, sorted);
  std::vector<SettleStatus> statuses = settle_as_usual(settlements, sorted);
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (const auto answered = answers_.extract(settlements[at].token.id)) statuses[at] = answered.mapped();
  leave_routes_that_are_down();
  try {
    give_way();
  } catch (const StorageError&) {
    // The caller must learn what was settled. Its next call tries again.
  }
  return statuses;
}

Connection::Sorted Connection::sort(std::span<const Settlement> settlements) {
  Sorted sorted;
  const auto locked = lock();
  if (!underway_.flights.empty()) shared_->check_lease(*inner_, now());
  for (std::size_t at = 0; at < settlements.size(); ++at) {
    const Settlement& one = settlements[at];
    if (answers_.contains(one.token.id)) continue;
    const Flight* flight = flight_of(one.token);
    if (flight != nullptr && flight->noted && one.command == Command::release && !one.next_retry_time &&
        is_recent(flight->completion.sent, now(), kCancelNoticedWithin))
      sorted.never_begun.push_back(one.token.id);
    if (flight == nullptr || flight->claimed || !transition(one.command).fenced)
      sorted.usual.push_back(at);
    else if (one.command == Command::expire)
      answers_[one.token.id] = SettleStatus::fenced;
    else if (flight->lost)
      answer(one, SettleStatus::fenced);
    else if (one.command == Command::succeed)
      sorted.delivered.emplace_back(flight->completion, at);
    else if (one.command == Command::release && !one.next_retry_time)
      answer(one, SettleStatus::applied);  // The row is as a release would leave it.
    else
      sorted.unclaimed.push_back(at);
  }
  std::sort(sorted.delivered.begin(), sorted.delivered.end(), [](const auto& a, const auto& b) {
    return std::tie(a.first.sent, a.first.id) < std::tie(b.first.sent, b.first.id);
  });
  return sorted;
}

void Connection::answer(const Settlement& settlement, SettleStatus status) {
  answers_[settlement.token.id] = status;
  const Flight* flight = flight_of(settlement.token);
  if (flight == nullptr || status == SettleStatus::locked) return;
  if (settlement.command != Command::succeed || status == SettleStatus::fenced || flight->replaced)
    shared_->queue.give_back(settlement.token.id, flight->keys);
  underway_.flights.erase(settlement.token.id);
}

// Records that are older than a lease are written whatever waits, or a slow destination would keep rows stale for long.
bool Connection::may_run_ahead(std::size_t events, Timestamp time) const {
  const std::optional<Timestamp> oldest = underway_.unwritten.oldest();
  return shared_->is_behind && !shared_->must_claim() && underway_.unwritten.size() + events <= most_unwritten_ &&
         (!oldest || is_recent(oldest, time, shared_->options.lease)) &&
         !is_recent(shared_->crowded_at, time, kCrowdedFor);
}

void Connection::write_delivered(std::span<const Settlement> settlements, const Sorted& sorted) {
  const Timestamp time = now();
  auto locked = lock();
  const bool runs_ahead = may_run_ahead(sorted.delivered.size(), time);
  locked.unlock();
  if (!runs_ahead) write_some_records();
  std::vector<Completion> events;
  events.reserve(sorted.delivered.size());
  for (const auto& [event, at] : sorted.delivered) events.emplace_back(event).delivered = time;
  const Completed completed = runs_ahead ? Completed{std::vector(events.size(), SettleStatus::locked)}
                                         : complete(*inner_, events, shared_->options.purge);
  // A row that another transaction has locked waits in a record, and so holds up not even its own aggregate.
  std::vector<Record> records;
  for (std::size_t at = 0; at < events.size(); ++at) {
    if (completed.statuses[at] != SettleStatus::locked) continue;
    if (records.empty() || records.back().front().sent != events[at].sent) records.emplace_back();
    records.back().push_back(events[at]);
  }
  save_records(*inner_, records);
  log_changed(completed.changed);
  locked.lock();
  for (Record& record : records) {
    record.shrink_to_fit();
    underway_.unwritten.add(std::move(record), runs_ahead ? std::nullopt : std::optional(time));
  }
  for (const auto& [event, at] : sorted.delivered) answer(settlements[at], SettleStatus::applied);
}

void Connection::claim_failed(std::span<const Settlement> settlements, Sorted& sorted) {
  std::map<std::string_view, std::vector<std::int64_t>> by_owner;
  for (const std::size_t at : sorted.unclaimed)
    by_owner[settlements[at].token.owner].push_back(settlements[at].token.id);
  for (auto& [owner, ids] : by_owner) {
    std::sort(ids.begin(), ids.end());
    (void)claim_listed(std::move(ids), std::string(owner));
  }
  auto locked = lock();
  std::vector<Completion> tried;
  for (const std::size_t at : sorted.unclaimed)
    if (const Flight* flight = flight_of(settlements[at].token);
        flight != nullptr && !flight->claimed && is_failure(settlements[at].command))
      tried.push_back(flight->completion);
  locked.unlock();
  note_late_cancels(*inner_, tried);  // A delivery that has failed may have arrived all the same.
  locked.lock();
  std::optional<std::string> leases;
  for (const std::size_t at : sorted.unclaimed) {
    const Settlement& one = settlements[at];
    const Flight* flight = flight_of(one.token);
    if (flight == nullptr || flight->claimed) {
      sorted.usual.push_back(at);
      continue;
    }
    // A row that the claim has skipped although it is ours and unchanged must be locked.
    if (!leases) leases = note(shared_->lease.note_name()).value_or("");
    const bool is_ours = shared_->lease.own_in(*leases, flight->route).has_hash(flight->keys.partition_hash);
    const std::vector<Event> row = table_.read_unclaimed({&one.token.id, 1}, 0).events;
    const bool is_unchanged = !row.empty() && is_new_event(row.front()) && EventKeys(row.front()) == flight->keys;
    const bool is_locked = one.skip_locked && is_ours && is_unchanged;
    answer(one, is_locked ? SettleStatus::locked : SettleStatus::fenced);
  }
}

std::vector<SettleStatus> Connection::settle_as_usual(std::span<const Settlement> settlements, const Sorted& sorted) {
  std::vector<SettleStatus> statuses(settlements.size(), SettleStatus::fenced);
  if (sorted.usual.empty()) return statuses;
  std::vector<Settlement> usual;
  auto locked = lock();
  for (const std::size_t at : sorted.usual) {
    Settlement& one = usual.emplace_back(settlements[at]);
    const Flight* flight = flight_of(one.token);
    if (flight == nullptr) continue;
    one.token = flight->claimed.value_or(one.token);
    if (flight->replaced) one = {.token = one.token, .command = Command::release, .next_retry_time = {}, .reason = {}};
  }
  locked.unlock();
  const std::vector<SettleStatus> answered = inner_->settle(usual);
  locked.lock();
  shared_->queue.outdate();
  for (std::size_t place = 0; place < usual.size(); ++place) {
    const Settlement& one = settlements[sorted.usual[place]];
    statuses[sorted.usual[place]] = answered[place];
    if (is_failure(one.command)) underway_.claimed_at.clear();
    if (one.next_retry_time) shared_->queue.note_due(*one.next_retry_time);
    if (flight_of(one.token) != nullptr) answer(one, answered[place]);
  }
  return statuses;
}

bool Connection::write_deferred() {
  claim_flights(kLongFlight);
  note_cancelled_under_way();
  const bool has_written = write_some_records();
  give_way();
  return has_written;
}

bool Connection::write_some_records() {
  auto locked = lock();
  if (underway_.unwritten.size() == 0) return false;
  const std::vector<const Record*> records = underway_.unwritten.begin_write(now());
  if (records.empty()) return false;
  locked.unlock();
  Written written;
  Timestamp time;
  try {
    written = write_records(*inner_, records, shared_->options.purge);
    time = now();
  } catch (...) {
    locked.lock();
    underway_.unwritten.end_write(records, nullptr, {});
    throw;
  }
  locked.lock();
  underway_.unwritten.end_write(records, &written.locked, time);
  shared_->queue.outdate();
  locked.unlock();
  log_changed(written.changed);
  return true;
}

void Connection::log_changed(std::size_t events) const {
  if (events == 0 || !shared_->options.log) return;
  shared_->options.log(LogLevel::info, "others have changed, claimed or removed " + counted(events, "delivered event") +
                                           " before the delivery was written");
}

std::vector<SettleStatus> Connection::extend(std::span<const Token> tokens, Duration lease) {
  std::vector<SettleStatus> statuses(tokens.size(), SettleStatus::applied);
  std::vector<Token> usual;
  std::vector<std::size_t> places;
  auto locked = lock();
  bool is_renewed = false;
  for (std::size_t at = 0; at < tokens.size(); ++at) {
    const Flight* flight = flight_of(tokens[at]);
    if (flight == nullptr || flight->claimed) {
      usual.push_back(flight == nullptr ? tokens[at] : *flight->claimed);
      places.push_back(at);
      continue;
    }
    if (flight->gone) continue;
    if (!std::exchange(is_renewed, true)) shared_->renew(*inner_, now());
    if (flight->lost) statuses[at] = SettleStatus::fenced;
  }
  locked.unlock();
  if (usual.empty()) return statuses;
  const std::vector<SettleStatus> extended = inner_->extend(usual, lease);
  for (std::size_t place = 0; place < places.size(); ++place) statuses[places[place]] = extended[place];
  return statuses;
}

// An event moves from its flight to a record and on to its row, so looking in that order misses none.
PublishedPage Connection::published(const PublishedRequest& request) {
  std::optional<Position> open;
  const auto note_open = [&](const Position& position) { open = std::min(open.value_or(position), position); };
  auto locked = lock();
  for (const auto& [id, flight] : underway_.flights)
    if (flight.token.owner == request.owner && accepts(request.routes, flight.keys.publish_channel, flight.keys.topic))
      note_open({flight.completion.sent, id});
  locked.unlock();
  if (const std::vector<RecordName> names = record_names(*inner_); !names.empty()) note_open(names.front().first);
  PublishedPage page = inner_->published(request);
  if (page.in_progress) note_open(*page.in_progress);
  page.in_progress = open;
  return page;
}

}  // namespace waybill::write_once
