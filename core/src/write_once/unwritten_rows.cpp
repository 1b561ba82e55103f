// Tracks in memory the events that a write-once relay has delivered but whose rows still say pending, and hands them to
// its workers to be written. They are grouped in delivery records, one for each claim.

#include "write_once/unwritten_rows.hpp"

#include <algorithm>
#include <set>

#include "relay/running.hpp"

namespace waybill::write_once {

void UnwrittenRows::add(DeliveryRecord record, std::optional<Timestamp> found_locked_at) {
  event_count_ += record.size();
  entries_.push_back({std::move(record), false, found_locked_at});
}

// Adds the store's delivery records that are not in the list yet, except those sent less than `least_age` from now.
void UnwrittenRows::load(IEventRepository& store, Timestamp now, Duration least_age) {
  std::set<std::string> known;
  for (const Entry& entry : entries_) known.insert(name_of(entry.record));
  // A record that is gone may have been replaced by a shorter one, which only another listing shows.
  for (bool again = true; std::exchange(again, false);)
    for (const DeliveryRecordName& name : record_names(store)) {
      if (std::chrono::abs(now - name.first.time) < least_age || !known.insert(name.text).second) continue;
      DeliveryRecord record = read_or_discard_record(store, name);
      again = again || record.empty();
      if (!record.empty()) add(std::move(record));
    }
}

std::vector<std::int64_t> UnwrittenRows::ids() const {
  std::vector<std::int64_t> ids;
  ids.reserve(event_count_);
  for (const Entry& entry : entries_)
    for (const Completion& event : entry.record) ids.push_back(event.id);
  if (!std::is_sorted(ids.begin(), ids.end())) std::stable_sort(ids.begin(), ids.end());
  return ids;
}

std::optional<Timestamp> UnwrittenRows::oldest_delivery_time() const {
  for (const Entry& entry : entries_)
    if (!entry.found_locked_at) return entry.record.front().delivered;
  return std::nullopt;
}

bool UnwrittenRows::has_locked_rows() const {
  return std::any_of(entries_.begin(), entries_.end(),
                     [](const Entry& one) { return one.found_locked_at.has_value(); });
}

// Reserves the earliest records, up to about kDeferredRowsPerTxn rows. It passes over those that another worker is
// writing, and those whose rows were found locked a moment ago.
std::vector<const DeliveryRecord*> UnwrittenRows::begin_write(Timestamp now) {
  std::vector<const DeliveryRecord*> records;
  std::size_t rows = 0;
  for (auto entry = entries_.begin(); entry != entries_.end() && rows < kDeferredRowsPerTxn; ++entry) {
    if (entry->is_being_written) continue;
    if (entry->found_locked_at && std::chrono::abs(now - *entry->found_locked_at) < kMaxLockedRowRetryDelay) continue;
    entry->is_being_written = true;
    rows += entry->record.size();
    records.push_back(&entry->record);
  }
  return records;
}

// `records` is the result of begin_write(), and so is in the order of the list. If `locked` is null, the write has
// failed and the records are only unreserved. Otherwise they are removed, and `locked`, the parts whose rows could not
// be written, is added for a later try.
void UnwrittenRows::end_write(std::span<const DeliveryRecord* const> records, std::vector<DeliveryRecord>* locked,
                              Timestamp now) {
  auto entry = entries_.begin();
  for (const DeliveryRecord* record : records) {
    while (&entry->record != record) ++entry;
    entry->is_being_written = false;
    if (locked == nullptr) continue;
    event_count_ -= record->size();
    written_event_count_ += record->size();
    entry = entries_.erase(entry);
  }
  if (locked == nullptr) return;
  for (DeliveryRecord& left : *locked) add(std::move(left), now);
}

}  // namespace waybill::write_once
