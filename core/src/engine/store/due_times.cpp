#include "engine/store/due_times.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "core/internal/write_once_table.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMostBytes = 28'000;

std::string entry_prefix(const Event& event) {
  return ' ' + std::to_string(fingerprint_of_number(event.event_no)) + ':';
}

}  // namespace

DueTimes::DueTimes(IEventRepository& store, std::span<const Event> events) {
  if (std::ranges::any_of(events, [](const Event& event) { return event.last_publish_time.has_value(); }))
    text_ = notes::kDueTimes.read(store);
}

void DueTimes::add(const Event& event) {
  if (const std::optional<Timestamp> due = stored_due_time(event); due && *due > event.create_time + kShortestSchedule)
    text_ += entry_prefix(event) + std::to_string(due->time_since_epoch().count());
}

void DueTimes::save(IEventRepository& store) {
  if (text_.empty()) return;
  try {
    notes::kDueTimes.edit(store, [&](std::string& all) {
      all += text_;
      if (all.size() > kMostBytes) all.erase(0, all.find(' ', all.size() - kMostBytes));
    });
  } catch (const StorageError&) {
    // The outcomes matter more, and their write reports the error.
  }
  text_.clear();
}

// The first entry counts, since a postponed event looks like one that was given back. An entry from before the event's
// creation is that of an earlier event with its number.
std::optional<Timestamp> DueTimes::of(const Event& event) const {
  const std::string prefix = event.last_publish_time && !text_.empty() ? entry_prefix(event) : std::string{};
  for (std::size_t at = prefix.empty() ? std::string::npos : text_.find(prefix); at != std::string::npos;
       at = text_.find(prefix, at)) {
    at += prefix.size();
    const std::string_view digits = std::string_view(text_).substr(at, text_.find(' ', at) - at);
    const Timestamp due{Duration{detail::parse_number<std::int64_t>(digits).value_or(0)}};
    if (due > event.create_time) return due;
  }
  return stored_due_time(event);
}

}  // namespace waybill
