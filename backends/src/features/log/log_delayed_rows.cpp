// The part of LogReader that checks whether delayed events are still wanted. Until such an event is due, the
// application may cancel it by deleting its row, or move its time. The row is found again by the event's "reference",
// a text with its table and key (row_lookup.cpp).

#include <algorithm>
#include <utility>

#include "features/log/log_reader.hpp"
#include "core/internal/wording.hpp"

namespace waybill::logs {
namespace {

/// A row that has vanished without a DELETE is warned of once. Beyond this many, all are forgotten.
constexpr std::size_t kMaxVanishedRowHashes = 250'000;

}  // namespace

// An event that is read late is due as soon as it is stored, so its row is checked before the batch is returned.
void LogReader::recheck_delayed_rows() {
  if (delayed_event_indexes_.empty()) return;
  std::vector<std::string> references;
  for (const std::size_t at : delayed_event_indexes_) references.push_back(batch_.events[at].reference);
  await_commits_visible();
  const std::vector<RowLookupResult> lookups = look_up_with_deletes(references);
  std::vector<bool> is_unwanted(batch_.events.size());
  for (std::size_t at = 0; at < lookups.size(); ++at) {
    const std::optional<RowState>& state = lookups[at].state;
    if (!state) continue;
    LogEvent& row = batch_.events[delayed_event_indexes_[at]];
    add_file_to_reference(row.reference, lookups[at].storage_file);
    // A row that is gone after its due time may be cancelled or merely cleaned up, so it is flagged, not dropped.
    if (state->is_gone && !state->is_wanted && row.flaw.empty() && row.event.next_retry_time <= SystemClock{}.now())
      row.flaw = LogRow::kGone;
    else
      is_unwanted[delayed_event_indexes_[at]] = !state->is_wanted;
    row.event.next_retry_time = state->due;
  }
  std::vector<LogEvent> rows = std::exchange(batch_.events, {});
  for (std::size_t at = 0; at < rows.size(); ++at)
    if (!is_unwanted[at]) batch_.events.push_back(std::move(rows[at]));
  delayed_event_indexes_.clear();
}

std::vector<std::optional<RowState>> LogReader::look_up(std::span<const std::string> references) {
  std::vector<std::optional<RowState>> states;
  for (const RowLookupResult& one : look_up_with_deletes(references)) states.push_back(one.state);
  return states;
}

// A row also disappears with its partition, by TRUNCATE, or when the table is replaced. None of these means that the
// application has cancelled the event, so the event is kept unless were_deleted() proves a DELETE.
std::vector<RowLookupResult> LogReader::look_up_with_deletes(std::span<const std::string> references) {
  if (!can_look_up()) return std::vector<RowLookupResult>(references.size());
  std::vector<RowLookupResult> lookups = look_up_rows(tables_, references, server_now());
  const auto hash_of = [](const RowLookupResult& one) {
    return detail::fnv1a(one.table + ' ' + one.key, microseconds_of(one.recorded_info.written_at));
  };
  // A row that is now in another file of the same relation proves that the relation was rewritten, not truncated.
  const auto relation_of = [](std::string_view file) { return detail::cut_word(file, '.'); };
  for (const RowLookupResult& one : lookups)
    if (one.storage_file != one.recorded_info.storage_file &&
        relation_of(one.storage_file) == relation_of(one.recorded_info.storage_file))
      position_.rewritten_relation_files[one.recorded_info.storage_file] = one.storage_file;
  std::vector<std::size_t> places;
  std::vector<RowLookupResult> missing;
  for (std::size_t at = 0; at < lookups.size(); ++at)
    if (const std::optional<RowState>& state = lookups[at].state; state && state->is_gone)
      places.push_back(at), missing.push_back(lookups[at]);
  if (missing.empty()) return lookups;
  if (vanished_row_hashes_.size() > kMaxVanishedRowHashes) vanished_row_hashes_.clear();
  const auto is_new = [&](const RowLookupResult& one) { return !vanished_row_hashes_.contains(hash_of(one)); };
  const std::vector<bool> is_deleted = were_deleted(missing, std::ranges::any_of(missing, is_new));
  std::size_t count = 0;
  for (std::size_t at = 0; at < missing.size(); ++at) {
    if (is_deleted[at]) lookups[places[at]].state = RowState{.is_wanted = false, .is_gone = true};
    if (!is_deleted[at] && vanished_row_hashes_.insert(hash_of(missing[at])).second) ++count;
  }
  if (count != 0)
    warn(tables_.name_or_pattern() + " has lost the rows of " + counted(count, "delayed event") +
         " without a DELETE that the source can see, as with a dropped partition; the events stay due, and "
         "`waybill cancel` takes one back");
  return lookups;
}

}  // namespace waybill::logs
