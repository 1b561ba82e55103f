// Keeps the stored list of "late cancels": events that were cancelled while a write-once relay was already delivering
// them, and so may have arrived anyway. Commands read the list to warn the user. It is one note with a word
// `ID:FINGERPRINT` for each event, the latest last. The fingerprint is a hash of the event number, and tells the event
// from a later one that reuses its id.

#include "engine/write_once/late_cancels.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "core/internal/notes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/text.hpp"
#include "waybill/write_once.hpp"

namespace waybill::write_once {
namespace {

/// The list keeps this many events, about 200 kB. It is that long because one cancel may hit all events that all
/// workers have in flight.
constexpr std::size_t kMaxStoredLateCancels = 10'000;
constexpr std::size_t kIdsPerQuery = 500;

using LateCancel = std::pair<std::int64_t, std::uint32_t>;

std::vector<LateCancel> parse_late_cancels(std::string_view text) {
  std::vector<LateCancel> events;
  while (!text.empty()) {
    std::string_view word = detail::cut_word(text);
    const auto id = detail::parse_number<std::int64_t>(detail::cut_word(word, ':'));
    if (const auto fingerprint = detail::parse_number<std::uint32_t>(word); id && fingerprint)
      events.emplace_back(*id, *fingerprint);
  }
  return events;
}

std::string late_cancels_text(const std::vector<LateCancel>& events) {
  std::string text;
  for (const auto& [id, fingerprint] : std::span(events).last(std::min(events.size(), kMaxStoredLateCancels)))
    text += (text.empty() ? "" : " ") + std::to_string(id) + ':' + std::to_string(fingerprint);
  return text;
}

/// The note with the list. Any process that notices a late cancel writes it. If it is lost, `cancel` and
/// `show` no longer warn that these events may have arrived.
constexpr Note<std::vector<LateCancel>> kLateCancelsNote{"late cancels", parse_late_cancels, late_cancels_text};

/// Removes the events with these ids, and then adds `added`.
void replace_late_cancels(IEventRepository& store, const std::set<std::int64_t>& ids,
                          std::span<const Event> added) try {
  kLateCancelsNote.edit(store, [&](std::vector<LateCancel>& events) {
    std::erase_if(events, [&](const LateCancel& one) { return ids.contains(one.first); });
    for (const Event& event : added) events.emplace_back(event.id, fingerprint_of_number(event.event_no));
  });
} catch (const StorageError& error) {
  // The list is only informative, so a full disk or a missing privilege must not hold up deliveries.
  if (error.code() != ErrorCode::full && error.code() != ErrorCode::denied) throw;
}

}  // namespace

std::vector<Event> read_cancelled_events(IEventRepository& store, std::span<const std::int64_t> ids) {
  std::vector<Event> cancelled;
  EventFilter filter;
  filter.statuses = {Status::cancelled};
  while (!ids.empty()) {
    const auto part = ids.first(std::min(ids.size(), kIdsPerQuery));
    ids = ids.subspan(part.size());
    filter.ids.emplace(part.begin(), part.end());
    for (Event& row : store.query(filter, {.limit = part.size(), .after_id = {}, .payloads = false}))
      cancelled.push_back(std::move(row));
  }
  return cancelled;
}

void note_late_cancels(IEventRepository& store, std::span<const Completion> events) {
  std::map<std::int64_t, std::uint32_t> fingerprints;
  std::vector<std::int64_t> ids;
  for (const Completion& event : events)
    if (fingerprints.emplace(event.id, event.fingerprint).second) ids.push_back(event.id);
  std::vector<Event> cancelled = read_cancelled_events(store, ids);
  // Leave out rows whose id now belongs to another event. A Completion's fingerprint is the hash of the event number
  // XOR the version that was read. For the same event, XOR with that hash therefore gives back the version, which can't
  // exceed the row's present one. For another event it almost certainly gives a huge number.
  std::erase_if(cancelled, [&](const Event& row) {
    return std::cmp_greater(fingerprints[row.id] ^ fingerprint_of_number(row.event_no), row.version);
  });
  add_late_cancels(store, cancelled);
}

std::vector<SettleStatus> mark_rows_succeeded(IEventRepository& store, std::span<const Completion> events, bool purge) {
  if (events.empty()) return {};
  std::vector<SettleStatus> statuses = store.services().write_once_table()->complete(events, purge);
  std::vector<Completion> fenced;
  for (std::size_t at = 0; at < events.size(); ++at)
    if (statuses[at] == SettleStatus::fenced) fenced.push_back(events[at]);
  note_late_cancels(store, fenced);
  return statuses;
}

void add_late_cancels(IEventRepository& store, std::span<const Event> cancelled) {
  std::set<std::int64_t> ids;
  for (const Event& event : cancelled) ids.insert(event.id);
  if (!ids.empty()) replace_late_cancels(store, ids, cancelled);
}

void forget_late_cancels(IEventRepository& store, std::span<const std::int64_t> ids) {
  replace_late_cancels(store, {ids.begin(), ids.end()}, {});
}

LateCancels::LateCancels(IEventRepository& store) {
  const std::vector<LateCancel> events = kLateCancelsNote.read(store);
  ids_and_fingerprints_.insert(events.begin(), events.end());
}

bool LateCancels::has(const Event& event) const {
  return ids_and_fingerprints_.contains({event.id, fingerprint_of_number(event.event_no)});
}

bool LateCancels::has_id(std::int64_t id) const {
  const auto found = ids_and_fingerprints_.lower_bound({id, 0});
  return found != ids_and_fingerprints_.end() && found->first == id;
}

}  // namespace waybill::write_once

namespace waybill {

bool is_cancelled_too_late(IEventRepository& store, const Event& event) try {
  return event.publish_status == Status::cancelled && write_once::LateCancels(store).has(event);
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return false;
}

}  // namespace waybill
