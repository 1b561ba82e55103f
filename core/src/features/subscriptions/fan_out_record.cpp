// Reads and edits the text of an event's fan-out record (its "mark"), which lists the subscriptions that got the event.
//
// The text begins with `~` if deliveries were cancelled together with the event. Eight letters follow, a fingerprint
// that tells the event from a later one with the same id. Then comes each subscription's id, one character for the fate
// of its delivery (Recipients::Fate), and perhaps a reason between the bytes 2 and 3. For example, `QwErTyUi3,7x` says
// that the event was given to subscription 3, and has expired for subscription 7.

#include "fan_out_record.hpp"

#include <algorithm>
#include <charconv>

namespace waybill::subscribed {
namespace {

constexpr char kReasonBegin = '\2';
constexpr char kReasonEnd = '\3';

}  // namespace

FanOutRecords read_fan_out_records(Tables& tables, Tables::IdList events) {
  FanOutRecords marks(events.size());
  for (Tables::Mark& mark : tables.marks(events)) marks.emplace(mark.event, std::move(mark.takers));
  return marks;
}

// Parses the first entry at or after the index `place`, skipping the flag and the fingerprint. Returns nullopt if there
// is none.
std::optional<Recipients::Entry> Recipients::parse_entry_at(std::size_t place) const {
  while (place < text_.size() && (text_[place] < '0' || text_[place] > '9')) ++place;
  Entry entry;
  const char* const behind = std::from_chars(text_.data() + place, text_.data() + text_.size(), entry.subscription).ptr;
  entry.fate_offset = static_cast<std::size_t>(behind - text_.data());
  if (entry.fate_offset >= text_.size()) return std::nullopt;
  entry.end_offset = entry.fate_offset + 1;
  if (entry.end_offset < text_.size() && text_[entry.end_offset] == kReasonBegin)
    entry.end_offset = std::min(text_.find(kReasonEnd, entry.end_offset), text_.size() - 1) + 1;
  return entry;
}

std::optional<Recipients::Entry> Recipients::entry_of(Id subscription) const {
  std::optional<Entry> entry = parse_entry_at(0);
  while (entry && entry->subscription != subscription) entry = parse_entry_at(entry->end_offset);
  return entry;
}

std::optional<Recipients::Fate> Recipients::find(Id subscription) const {
  const std::optional<Entry> entry = entry_of(subscription);
  return entry ? std::optional(static_cast<Fate>(text_[entry->fate_offset])) : std::nullopt;
}

Ids Recipients::all() const {
  Ids ids;
  for (std::optional<Entry> entry = parse_entry_at(0); entry; entry = parse_entry_at(entry->end_offset))
    ids.push_back(entry->subscription);
  return ids;
}

Ids Recipients::enqueued() const {
  Ids ids;
  for (std::optional<Entry> entry = parse_entry_at(0); entry; entry = parse_entry_at(entry->end_offset))
    if (text_[entry->fate_offset] == static_cast<char>(Fate::enqueued)) ids.push_back(entry->subscription);
  return ids;
}

std::string Recipients::reason(Id subscription) const {
  const std::optional<Entry> entry = entry_of(subscription);
  return entry && entry->end_offset > entry->fate_offset + 3
             ? text_.substr(entry->fate_offset + 2, entry->end_offset - entry->fate_offset - 3)
             : "";
}

void Recipients::add(Id subscription) {
  text_.append(std::to_string(subscription)) += static_cast<char>(Fate::enqueued);
}

void Recipients::set(Id subscription, Fate fate, std::string_view reason) {
  if (!find(subscription)) add(subscription);
  std::string said = clip_reason(reason);
  std::erase(said, kReasonEnd);
  if (!said.empty()) said = kReasonBegin + said + kReasonEnd;
  if (const std::optional<Entry> entry = entry_of(subscription))
    text_.replace(entry->fate_offset, entry->end_offset - entry->fate_offset, static_cast<char>(fate) + said);
  if (fate == Fate::withdrawn && !text_.starts_with(kWithdrawnFlag)) text_.insert(0, 1, kWithdrawnFlag);
}

Ids Recipients::restore_withdrawn() {
  Ids restored;
  text_.erase(0, text_.find_first_not_of(kWithdrawnFlag));
  for (std::optional<Entry> entry = parse_entry_at(0); entry; entry = parse_entry_at(entry->end_offset)) {
    if (text_[entry->fate_offset] != static_cast<char>(Fate::withdrawn)) continue;
    text_[entry->fate_offset] = static_cast<char>(Fate::enqueued);
    restored.push_back(entry->subscription);
  }
  return restored;
}

}  // namespace waybill::subscribed
