// Keeps the ages of events right when the clock has been wrong, so that retention does not remove them too early.
// WrongTimesLog records in a note which spans of time came from a wrong clock.
//
// A clock is behind if it shows a time before kEarliestSetClock, or before a time that the store has already seen. Each
// WrongTimes holds the readings [from, until) of such a clock, and `trusted_from`, the time that it must reach to be
// right again. Once it has, start_ages() gives the events that were finished in that range the current time.

#include "core/internal/ages.hpp"

#include <algorithm>
#include <sstream>
#include <string>

#include "core/internal/notes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/wait.hpp"

namespace waybill {
namespace {

// A range is recorded this far beyond the clock's reading, so that a wrong clock causes one write a day.
constexpr Duration kWrongClockRangeLookahead = std::chrono::hours{24};
constexpr std::size_t kMaxWrongClockRanges = 64;

std::vector<WrongTimes> parse_wrong_clock_ranges(std::string_view note) {
  std::vector<WrongTimes> all;
  std::istringstream words{std::string(note)};
  for (std::int64_t from = 0, until = 0, trusted_from = 0; words >> from >> until >> trusted_from;)
    all.push_back({Timestamp{Duration{from}}, Timestamp{Duration{until}}, Timestamp{Duration{trusted_from}}});
  return all;
}

std::string format_wrong_clock_ranges(const std::vector<WrongTimes>& all) {
  std::string note;
  for (const WrongTimes& one : all)
    for (const Timestamp time : {one.from, one.until, one.trusted_from})
      note += std::to_string(time.time_since_epoch().count()) + " ";
  return note;
}

/// Holds three times for each WrongTimes, and is written by any process that notices a wrong clock. If the entry is
/// lost, retention may remove the events of those ranges too early.
constexpr Note<std::vector<WrongTimes>> kWrongClockEntry{"wrong times", parse_wrong_clock_ranges,
                                                         format_wrong_clock_ranges};

/// Returns the creation time of the oldest event that matches the filter. `first` is the create_time of the one with
/// the lowest id. If that lies in the future, it would hide how long the others have waited, so the first event whose
/// time has passed is considered too.
std::optional<Timestamp> oldest_credible_create_time(std::optional<Timestamp> first, EventFilter filter,
                                                     IEventRepository& store,
                                                     const CreateTimeCorrector& corrected_create_time) {
  const auto ask = [&]() -> std::optional<Timestamp> {
    const std::vector<Event> events = store.query(filter, {.limit = 1, .after_id = {}, .payloads = false});
    return events.empty() ? first : events.front().create_time;
  };
  if (!first) return first;
  // The time may be in another unit, which can only be told from the whole event.
  if (corrected_create_time && (*first < kEarliestSetClock || is_ahead(first, store.now() + std::chrono::years{1000})))
    first = ask();
  const std::optional<Timestamp> believed = corrected_create_time ? corrected_create_time(first) : first;
  if (!is_ahead(first, store.now())) return believed;
  filter.created_until = store.now() + kClockTolerance;
  return std::min(believed, ask());
}

}  // namespace

void WrongTimesLog::learn(std::optional<Timestamp> time) {
  latest_known_time_ = std::max(latest_known_time_, time.value_or(latest_known_time_));
}

// Makes sure that a recorded range covers `now` if the clock is behind. It adds a range for each known time that the
// clock has not reached, unless there is one, and then widens all ranges whose `trusted_from` still lies ahead.
void WrongTimesLog::note(Timestamp now) {
  const Timestamp soon = now + kHarmlessClockStep;
  if (soon >= latest_known_time_ && soon < recorded_until_) return learn(now);
  Timestamp noted_until = Timestamp::max();
  const auto cover_now = [&](std::vector<WrongTimes>& all) {
    for (const Timestamp trusted_from : {kEarliestSetClock, std::max(latest_known_time_, kEarliestSetClock)})
      if (soon < trusted_from &&
          std::none_of(all.begin(), all.end(), [&](auto& one) { return one.trusted_from == trusted_from; }))
        all.push_back({now, now, trusted_from});
    if (all.size() > kMaxWrongClockRanges) all.erase(all.begin());
    for (WrongTimes& one : all) {
      if (one.trusted_from <= soon) continue;
      if (now <= one.from) one.from = now - kHarmlessClockStep;
      if (soon >= one.until) one.until = std::min(now + kWrongClockRangeLookahead, one.trusted_from);
      noted_until = std::min(noted_until, one.until);
    }
  };
  try {
    kWrongClockEntry.edit(store_, cover_now);
  } catch (const StorageError& error) {
    // Delivery must go on without the note. The next call tries again.
    if (error.code() == ErrorCode::full || error.code() == ErrorCode::denied) return;
    throw;
  }
  latest_known_time_ = now;  // The note keeps the later time.
  recorded_until_ = noted_until;
}

std::vector<WrongTimes> WrongTimesLog::ended_ranges(Timestamp now) {
  std::vector<WrongTimes> all = kWrongClockEntry.read(store_);
  std::erase_if(all, [&](const WrongTimes& one) { return one.trusted_from > age_start_time(now); });
  sort_items(all, [](const WrongTimes& a, const WrongTimes& b) { return a.from < b.from; });
  std::vector<WrongTimes> apart;
  for (const WrongTimes& one : all) {
    if (apart.empty() || one.from > apart.back().until)
      apart.push_back(one);
    else
      apart.back().until = std::max(apart.back().until, one.until);
  }
  return apart;
}

void WrongTimesLog::start_ages(Timestamp now, const FinishTimeCorrector& redate) {
  const std::vector<WrongTimes> over = ended_ranges(now);
  if (over.empty()) return;
  note(now);  // This clock may be behind, too.
  for (const WrongTimes& one : over) redate(one, age_start_time(now));
  kWrongClockEntry.edit(store_, [&](std::vector<WrongTimes>& all) {
    std::erase_if(all, [&](const WrongTimes& one) { return one.trusted_from <= age_start_time(now); });
  });
}

Backlog with_true_oldest(Backlog backlog, IEventRepository& store, const CreateTimeCorrector& corrected_create_time) {
  backlog.oldest = oldest_credible_create_time(backlog.oldest, unfinished_events(), store, corrected_create_time);
  return backlog;
}

Stats with_true_oldest(Stats stats, const StatsRequest& request, IEventRepository& store,
                       const CreateTimeCorrector& corrected_create_time) {
  EventFilter filter;
  filter.statuses = {Status::pending};
  filter.event_type = request.event_type;
  filter.topic = request.topic;
  filter.created_from = request.created_from;
  stats.oldest_pending =
      oldest_credible_create_time(stats.oldest_pending, std::move(filter), store, corrected_create_time);
  return stats;
}

}  // namespace waybill
