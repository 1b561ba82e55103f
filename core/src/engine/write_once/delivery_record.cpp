// Reads and applies delivery records. A delivery record is a note that lists the events of one batch
// which a relay up to 0.6.0 has delivered, but whose rows still say pending. For example, a record of the ids
// 100, 101 and 105 is stored as:
//
//   name:  delivered SENT.100 3     the time at which the batch was read, the first id, and the number of events
//   text:  1 DELIVERED 2s:F F 4:F   the format's version, the time of delivery, and a word for each event
//
// Times are in microseconds. Each F is an event's fingerprint, a hash of its event number and its row's version, which
// shows whether the row is still the one that was delivered. Before a colon stands the distance from the previous id
// (at first from 0), unless it is 1. Fingerprints and distances are in base 36.

#include "engine/write_once/delivery_record.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/notes.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/text.hpp"
#include "engine/write_once/late_cancels.hpp"

namespace waybill::write_once {
namespace {

using detail::cut_word;
using detail::parse_number;

constexpr std::string_view kRecordFormatVersion = "1";
constexpr int kRecordNumberRadix = 36;
constexpr std::size_t kRowsPerStep = 1000;

/// Returns an empty record if the text is malformed, has another format version, or does not agree with the name.
std::vector<Completion> parse_record(const DeliveryRecordName& name, std::string_view text) {
  if (cut_word(text) != kRecordFormatVersion) return {};
  const auto delivered = parse_number<std::int64_t>(cut_word(text));
  if (!delivered) return {};
  std::vector<Completion> record;
  for (std::int64_t id = 0; !text.empty();) {
    std::string_view word = cut_word(text);
    const bool is_next = word.find(':') == std::string_view::npos;
    const std::int64_t distance =
        is_next ? 1 : parse_number<std::int64_t>(cut_word(word, ':'), kRecordNumberRadix).value_or(0);
    const auto fingerprint = parse_number<std::uint32_t>(word, kRecordNumberRadix);
    if (distance < 1 || distance > INT64_MAX - id || !fingerprint) return {};
    record.push_back({id += distance, *fingerprint, name.first.time, Timestamp{Duration{*delivered}}});
  }
  if (record.empty() || record.size() != name.event_count || record.front().id != name.first.id) return {};
  return record;
}

/// Marks the rows as succeeded. A row that the database refuses to change counts as locked, so that its record stays.
std::vector<SettleStatus> write_rows(IEventRepository& store, std::span<const Completion> events, bool purge) {
  std::vector<SettleStatus> statuses = mark_rows_succeeded(store, events, purge);
  constexpr std::size_t kIdsPerQuery = 500;
  for (std::size_t at = 0; at < events.size();) {
    std::map<std::int64_t, std::size_t> fenced;
    EventFilter filter;
    filter.ids.emplace();
    for (; at < events.size() && fenced.size() < kIdsPerQuery; ++at)
      if (statuses[at] == SettleStatus::fenced && fenced.emplace(events[at].id, at).second)
        filter.ids->push_back(events[at].id);
    if (fenced.empty()) break;
    for (const Event& row : store.query(filter, {.limit = fenced.size(), .after_id = {}, .payloads = false}))
      if (const std::size_t place = fenced.at(row.id);
          is_new_event(row) && fingerprint_of_number(row.event_no, row.version) == events[place].fingerprint)
        statuses[place] = SettleStatus::locked;
  }
  return statuses;
}

}  // namespace

std::vector<DeliveryRecordName> record_names(IEventRepository& store) {
  IWriteOnceTable* table = store.services().write_once_table();
  std::vector<std::string> notes;
  try {
    if (table != nullptr) notes = table->note_names(notes::kDelivered);
  } catch (const StorageError& error) {
    // A database user with privileges on the events alone goes by the rows.
    if (error.code() != ErrorCode::denied) throw;
  }
  std::vector<DeliveryRecordName> names;
  for (const std::string& note : notes) {
    std::string_view rest = std::string_view(note).substr(notes::kDelivered.size());
    const auto sent = parse_number<std::int64_t>(cut_word(rest, '.'));
    const auto first_id = parse_number<std::int64_t>(cut_word(rest));
    const auto events = parse_number<std::uint64_t>(rest);
    if (sent && first_id && events) names.push_back({note, {Timestamp{Duration{*sent}}, *first_id}, *events});
  }
  sort_items(names, [](const DeliveryRecordName& a, const DeliveryRecordName& b) { return a.first < b.first; });
  return names;
}

void DeliveryRecordReader::step(IEventRepository& store, Timestamp now, bool purge) {
  if (is_reading()) {
    if (must_list_ || unread_.empty()) list(store);
    if (!unread_.empty()) write_next_records(store, purge);
    tried_at_ = now;
  } else if (!locked_.empty() && std::chrono::abs(now - tried_at_) >= kMaxLockedRowRetryDelay) {
    tried_at_ = now;
    retry_locked_rows(store, purge);
  }
}

// A later list takes only what has replaced the records that were gone. Otherwise it could chase for ever the new
// records of a relay that still runs, which are of that relay's partitions.
void DeliveryRecordReader::list(IEventRepository& store) {
  std::vector<DeliveryRecordName> names = record_names(store);
  unread_.clear();
  for (DeliveryRecordName& name : names)
    if (must_list_ || gone_.contains(name.first.time)) unread_.push_back(std::move(name));
  must_list_ = false;
  gone_.clear();
}

// A record that can't be parsed is erased too, and its events are delivered again.
void DeliveryRecordReader::write_next_records(IEventRepository& store, bool purge) {
  std::vector<Completion> events;
  std::vector<std::size_t> ends;  // For each record, where its events end in `events`.
  while (ends.size() < unread_.size() && events.size() < kRowsPerStep) {
    const DeliveryRecordName& name = unread_[ends.size()];
    const std::optional<std::string> text = store.note(name.text);
    if (!text) gone_.insert(name.first.time);
    const std::vector<Completion> record = parse_record(name, text.value_or(""));
    events.insert(events.end(), record.begin(), record.end());
    ends.push_back(events.size());
  }
  const std::vector<SettleStatus> statuses = write_rows(store, events, purge);
  std::vector<std::string> written;
  for (std::size_t record = 0, at = 0; record < ends.size(); ++record) {
    bool has_locked_row = false;
    for (; at < ends[record]; ++at) {
      if (statuses[at] != SettleStatus::locked) continue;
      locked_.insert_or_assign(events[at].id, events[at]);
      has_locked_row = true;
    }
    (has_locked_row ? records_with_locked_rows_ : written).push_back(unread_[record].text);
  }
  if (!written.empty()) store.services().write_once_table()->erase_notes(written);
  unread_.erase(unread_.begin(), unread_.begin() + std::ssize(ends));
}

void DeliveryRecordReader::retry_locked_rows(IEventRepository& store, bool purge) {
  std::vector<Completion> events;
  events.reserve(locked_.size());
  for (const auto& [id, event] : locked_) events.push_back(event);
  std::map<std::int64_t, Completion> still_locked;
  for (std::span rest = events; !rest.empty();) {
    const std::span part = rest.first(std::min(rest.size(), kRowsPerStep));
    const std::vector<SettleStatus> statuses = write_rows(store, part, purge);
    for (std::size_t at = 0; at < part.size(); ++at)
      if (statuses[at] == SettleStatus::locked) still_locked.emplace(part[at].id, part[at]);
    rest = rest.subspan(part.size());
  }
  if (still_locked.empty()) {
    store.services().write_once_table()->erase_notes(records_with_locked_rows_);
    records_with_locked_rows_.clear();
  }
  locked_ = std::move(still_locked);
}

}  // namespace waybill::write_once
