// Saves, reads and applies delivery records. A delivery record is a metadata entry ("note") that lists the events of
// one batch which a write-once relay has delivered, but whose rows still say pending. For example, a record of the ids
// 100, 101 and 105 is stored as:
//
//   name:  delivered SENT.100 3     the time at which the batch was read, the first id, and the number of events
//   text:  1 DELIVERED 2s:F F 4:F   the format's version, the time of delivery, and a word for each event
//
// Times are in microseconds. Each F is an event's fingerprint, a hash of its event number and its row's version, which
// shows whether the row is still the one that was delivered. Before a colon stands the distance from the previous id
// (at first from 0), unless it is 1. Fingerprints and distances are in base 36.

#include "write_once/delivery_record.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <deque>
#include <set>

#include "waybill/detail/notes.hpp"
#include "waybill/detail/store_services.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/write_once.hpp"
#include "write_once/late_cancels.hpp"

namespace waybill::write_once {
namespace {

using detail::cut_word;
using detail::parse_number;

constexpr std::string_view kRecordFormatVersion = "1";
constexpr int kRecordNumberRadix = 36;

void append_base36(std::string& text, std::int64_t number) {
  std::array<char, 16> digits{};
  text.append(digits.data(),
              std::to_chars(digits.data(), digits.data() + digits.size(), number, kRecordNumberRadix).ptr);
}

std::string record_text(const DeliveryRecord& record) {
  std::string text =
      std::string(kRecordFormatVersion) + ' ' + std::to_string(record.front().delivered.time_since_epoch().count());
  std::int64_t last = 0;
  for (const Completion& event : record) {
    text += ' ';
    if (event.id - last != 1) {
      append_base36(text, event.id - last);
      text += ':';
    }
    append_base36(text, event.fingerprint);
    last = event.id;
  }
  return text;
}

/// Returns an empty record if the text is malformed, has another format version, or does not agree with the name.
DeliveryRecord parse_record(const DeliveryRecordName& name, std::string_view text) {
  if (cut_word(text) != kRecordFormatVersion) return {};
  const auto delivered = parse_number<std::int64_t>(cut_word(text));
  if (!delivered) return {};
  DeliveryRecord record;
  for (std::int64_t id = 0; !text.empty();) {
    std::string_view word = cut_word(text);
    const bool is_next = word.find(':') == std::string_view::npos;
    const std::int64_t distance =
        is_next ? 1 : parse_number<std::int64_t>(cut_word(word, ':'), kRecordNumberRadix).value_or(0);
    const auto fingerprint = parse_number<std::uint32_t>(word, kRecordNumberRadix);
    if (distance < 1 || distance > INT64_MAX - id || !fingerprint) return {};
    record.push_back({id += distance, *fingerprint, name.first.time, Timestamp{Duration{*delivered}}});
  }
  return !record.empty() && name_of(record) == name.text ? record : DeliveryRecord{};
}

}  // namespace

std::string name_of(const DeliveryRecord& record) {
  return std::string(notes::kDelivered) + std::to_string(record.front().sent.time_since_epoch().count()) + '.' +
         std::to_string(record.front().id) + ' ' + std::to_string(record.size());
}

void save_records(IEventRepository& store, std::span<const DeliveryRecord> records) {
  std::vector<IWriteOnceTable::Note> notes;
  notes.reserve(records.size());
  for (const DeliveryRecord& record : records) notes.push_back({name_of(record), record_text(record)});
  if (notes.size() > 1 && store.services().write_once_table()->set_notes(notes)) return;
  for (const auto& [name, text] : notes) store.set_note(name, text);
}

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
  std::sort(names.begin(), names.end(),
            [](const DeliveryRecordName& a, const DeliveryRecordName& b) { return a.first < b.first; });
  return names;
}

// Returns the names of the records whose rows are still pending. Only the first row of each record is checked: its id
// is in the name, so no record's text has to be read, and relays finish a record's rows from the first one on.
std::vector<DeliveryRecordName> pending_record_names(IEventRepository& store) {
  const std::vector<DeliveryRecordName> names = record_names(store);
  std::vector<DeliveryRecordName> pending;
  for (std::span rest = names; !rest.empty();) {
    const std::span part = rest.first(std::min<std::size_t>(rest.size(), 500));
    EventFilter filter;
    filter.ids.emplace();
    for (const DeliveryRecordName& name : part) filter.ids->push_back(name.first.id);
    std::set<std::int64_t> new_rows;
    for (const Event& row : store.query(filter, {.limit = part.size(), .after_id = {}, .payloads = false}))
      if (is_new_event(row)) new_rows.insert(row.id);
    std::copy_if(part.begin(), part.end(), std::back_inserter(pending),
                 [&](const DeliveryRecordName& name) { return new_rows.contains(name.first.id); });
    rest = rest.subspan(part.size());
  }
  return pending;
}

DeliveryRecord read_record(IEventRepository& store, const DeliveryRecordName& name) {
  return parse_record(name, store.note(name.text).value_or(""));
}

DeliveryRecord read_or_discard_record(IEventRepository& store, const DeliveryRecordName& name) {
  const std::optional<std::string> text = store.note(name.text);
  DeliveryRecord record = parse_record(name, text.value_or(""));
  if (text && record.empty()) store.services().write_once_table()->erase_notes({&name.text, 1});
  return record;
}

/// Marks the rows as succeeded. A status of `fenced` means that somebody has changed the row since it was read. If that
/// was a cancel, the event is added to the list of late cancels, since it has been delivered all the same.
CompletionResult mark_rows_succeeded(IEventRepository& store, std::span<const Completion> events, bool purge) {
  std::vector<SettleStatus> statuses = store.services().write_once_table()->complete(events, purge);
  std::vector<Completion> fenced;
  for (std::size_t at = 0; at < events.size(); ++at)
    if (statuses[at] == SettleStatus::fenced) fenced.push_back(events[at]);
  note_late_cancels(store, fenced);
  return {std::move(statuses), fenced.size()};
}

/// Marks the rows of the records as succeeded, and erases the records. If some rows of a record are locked, a shorter
/// record of those is saved before the old one is erased, so that a crash in between forgets no delivery.
RowWriteResult write_rows_of_records(IEventRepository& store, std::span<const DeliveryRecord* const> records,
                                     bool purge) {
  DeliveryRecord all;
  for (const DeliveryRecord* record : records) all.insert(all.end(), record->begin(), record->end());
  const auto [statuses, changed] = mark_rows_succeeded(store, all, purge);
  RowWriteResult written{.rows_changed_by_others = changed};
  std::vector<std::string> ended;
  auto status = statuses.begin();
  for (const DeliveryRecord* record : records) {
    DeliveryRecord left;
    for (const Completion& event : *record)
      if (*status++ == SettleStatus::locked) left.push_back(event);
    if (left.size() != record->size()) ended.push_back(name_of(*record));
    if (left.empty()) continue;
    if (left.size() != record->size()) save_records(store, {&left, 1});
    written.locked_records.push_back(std::move(left));
  }
  if (!ended.empty()) store.services().write_once_table()->erase_notes(ended);
  return written;
}

}  // namespace waybill::write_once

namespace waybill {

Unwritten count_unwritten(IEventRepository& store) {
  Unwritten unwritten;
  for (const write_once::DeliveryRecordName& name : write_once::record_names(store)) {
    unwritten.events += name.event_count;
    if (!unwritten.oldest) unwritten.oldest = name.first.time;
  }
  return unwritten;
}

std::optional<Timestamp> recorded_delivery(IEventRepository& store, const Event& event) {
  if (!is_new_event(event)) return std::nullopt;
  for (const write_once::DeliveryRecordName& name : write_once::record_names(store)) {
    if (name.first.id > event.id) continue;
    for (const Completion& one : write_once::read_record(store, name))
      if (one.id == event.id && one.fingerprint == fingerprint_of_number(event.event_no, event.version))
        return one.delivered;
  }
  return std::nullopt;
}

// An event that was cancelled after its delivery is first in a delivery record, and moves to the list of late cancels
// when that record is applied. Reading the two in that order can't miss it.
bool is_cancelled_too_late(IEventRepository& store, const Event& event) try {
  if (event.publish_status != Status::cancelled) return false;
  Event as_read = event;
  as_read.publish_status = Status::pending;
  return recorded_delivery(store, as_read) || write_once::LateCancels(store).has(event);
} catch (const StorageError& error) {
  if (error.code() != ErrorCode::denied) throw;
  return false;
}

/// Applies all records of the store, about kDeferredRowsPerTxn rows at a time. Returns the number of records that
/// remain, because their rows are locked or because `go_on` has returned false.
std::size_t write_recorded(IEventRepository& store, const std::function<bool()>& go_on) {
  const std::vector<write_once::DeliveryRecordName> names = write_once::record_names(store);
  std::size_t locked = 0;
  auto next = names.begin();
  while (next != names.end() && (!go_on || go_on())) {
    std::deque<write_once::DeliveryRecord> loaded;
    std::vector<const write_once::DeliveryRecord*> step;
    for (std::size_t rows = 0; next != names.end() && rows < write_once::kDeferredRowsPerTxn; ++next) {
      rows += loaded.emplace_back(write_once::read_or_discard_record(store, *next)).size();
      if (!loaded.back().empty()) step.push_back(&loaded.back());
    }
    if (!step.empty()) locked += write_once::write_rows_of_records(store, step, false).locked_records.size();
  }
  return locked + static_cast<std::size_t>(names.end() - next);
}

}  // namespace waybill
