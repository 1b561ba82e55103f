// Keeps the ages of events right when the clock has been wrong, so that retention does not remove them too early.
// WrongTimesLog records in a metadata entry which spans of time came from a wrong clock.

#include "common/times/ages.hpp"

#include <algorithm>
#include <sstream>
#include <string>

#include "waybill/detail/notes.hpp"
#include "waybill/wait.hpp"

namespace waybill::backends {
namespace {

constexpr Duration kNotedAhead = std::chrono::hours{24};
constexpr std::size_t kMostWrongTimes = 64;

std::vector<WrongTimes> wrong_times_in(std::string_view note) {
  std::vector<WrongTimes> all;
  std::istringstream words{std::string(note)};
  for (std::int64_t from = 0, until = 0, known = 0; words >> from >> until >> known;)
    all.push_back({Timestamp{Duration{from}}, Timestamp{Duration{until}}, Timestamp{Duration{known}}});
  return all;
}

std::string wrong_times_note(const std::vector<WrongTimes>& all) {
  std::string note;
  for (const WrongTimes& one : all)
    for (const Timestamp time : {one.from, one.until, one.known})
      note += std::to_string(time.time_since_epoch().count()) + " ";
  return note;
}

/// Holds three times for each WrongTimes, and is written by any process that notices a wrong clock. If the entry is
/// lost, retention may remove the events of those ranges too early.
constexpr Note<std::vector<WrongTimes>> kWrongTimesNote{"wrong times", wrong_times_in, wrong_times_note};

std::optional<Timestamp> first_created(std::optional<Timestamp> first, EventFilter filter, IEventRepository& store,
                                       const TrueTime& true_time) {
  const auto ask = [&]() -> std::optional<Timestamp> {
    const std::vector<Event> events = store.query(filter, {.limit = 1, .after_id = {}, .payloads = false});
    return events.empty() ? first : events.front().create_time;
  };
  if (!first) return first;
  // The time may be in another unit, which can only be told from the whole event.
  if (true_time && (*first < kEarliestSetClock || is_ahead(first, store.now() + std::chrono::years{1000})))
    first = ask();
  const std::optional<Timestamp> believed = true_time ? true_time(first) : first;
  if (!is_ahead(first, store.now())) return believed;
  filter.created_until = store.now() + kClockTolerance;
  return std::min(believed, ask());
}

}  // namespace

void WrongTimesLog::learn(std::optional<Timestamp> time) {
  latest_known_time_ = std::max(latest_known_time_, time.value_or(latest_known_time_));
}

void WrongTimesLog::note(Timestamp now) {
  const Timestamp soon = now + kHarmlessClockStep;
  if (soon >= latest_known_time_ && soon < noted_until_) return learn(now);
  Timestamp noted_until = Timestamp::max();
  const auto cover_now = [&](std::vector<WrongTimes>& all) {
    for (const Timestamp known : {kEarliestSetClock, std::max(latest_known_time_, kEarliestSetClock)})
      if (soon < known && std::none_of(all.begin(), all.end(), [&](auto& one) { return one.known == known; }))
        all.push_back({now, now, known});
    if (all.size() > kMostWrongTimes) all.erase(all.begin());
    for (WrongTimes& one : all) {
      if (one.known <= soon) continue;
      if (now <= one.from) one.from = now - kHarmlessClockStep;
      if (soon >= one.until) one.until = std::min(now + kNotedAhead, one.known);
      noted_until = std::min(noted_until, one.until);
    }
  };
  try {
    kWrongTimesNote.edit(store_, cover_now);
  } catch (const StorageError& error) {
    // Delivery must go on without the note. The next call tries again.
    if (error.code() == ErrorCode::full || error.code() == ErrorCode::denied) return;
    throw;
  }
  latest_known_time_ = now;  // The note keeps the later time.
  noted_until_ = noted_until;
}

std::vector<WrongTimes> WrongTimesLog::past(Timestamp now) {
  std::vector<WrongTimes> all = kWrongTimesNote.read(store_);
  std::erase_if(all, [&](const WrongTimes& one) { return one.known > age_start_time(now); });
  std::sort(all.begin(), all.end(), [](const WrongTimes& a, const WrongTimes& b) { return a.from < b.from; });
  std::vector<WrongTimes> apart;
  for (const WrongTimes& one : all) {
    if (apart.empty() || one.from > apart.back().until)
      apart.push_back(one);
    else
      apart.back().until = std::max(apart.back().until, one.until);
  }
  return apart;
}

void WrongTimesLog::start_ages(Timestamp now, const Redate& redate) {
  const std::vector<WrongTimes> over = past(now);
  if (over.empty()) return;
  note(now);  // This clock may be behind, too.
  for (const WrongTimes& one : over) redate(one, age_start_time(now));
  kWrongTimesNote.edit(store_, [&](std::vector<WrongTimes>& all) {
    std::erase_if(all, [&](const WrongTimes& one) { return one.known <= age_start_time(now); });
  });
}

Backlog with_true_oldest(Backlog backlog, IEventRepository& store, const TrueTime& true_time) {
  EventFilter filter;
  filter.statuses = {Status::pending, Status::in_progress, Status::failed};
  filter.dead = false;
  backlog.oldest = first_created(backlog.oldest, std::move(filter), store, true_time);
  return backlog;
}

Stats with_true_oldest(Stats stats, const StatsRequest& request, IEventRepository& store, const TrueTime& true_time) {
  EventFilter filter;
  filter.statuses = {Status::pending};
  filter.event_type = request.event_type;
  filter.topic = request.topic;
  filter.created_from = request.created_from;
  stats.oldest_pending = first_created(stats.oldest_pending, std::move(filter), store, true_time);
  return stats;
}

}  // namespace waybill::backends
