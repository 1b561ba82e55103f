// Keeps track of which events in a shared in-memory store came from one source, as ranges of ids. The source can then
// remove exactly its own events when another relay takes over the database's log.

#include "features/log/buffered_events.hpp"

#include <sstream>

#include "core/internal/notes.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::input {

BufferedEvents::BufferedEvents(IEventRepository& store, const std::string& source)
    : store_(store), metadata_name_(notes::named(notes::kBuffered, source)) {
  std::istringstream left(notes::kBuffered.with_name(metadata_name_).read(store_));
  for (EventIdRange range{}; left >> range.first >> range.last;) own_id_ranges_.push_back(range);
}

void BufferedEvents::add(std::int64_t id) {
  if (!own_id_ranges_.empty() && own_id_ranges_.back().last + 1 == id)
    own_id_ranges_.back().last = id;
  else
    own_id_ranges_.push_back({id, id});
}

BufferedEvents::StoreContents BufferedEvents::scan_store() {
  StoreContents contents;
  auto range = own_id_ranges_.begin();
  for (Page page{.limit = 500, .after_id = {}, .payloads = false};;) {
    const std::vector<Event> events = store_.query({}, page);
    if (events.empty()) break;
    page.after_id = events.back().id;
    for (const Event& event : events) {
      while (range != own_id_ranges_.end() && range->last < event.id) ++range;
      if (range != own_id_ranges_.end() && range->first <= event.id)
        contents.own_event_ids.push_back(event.id);
      else
        contents.has_events_of_others = true;
    }
  }
  own_id_ranges_.clear();
  for (const std::int64_t id : contents.own_event_ids) add(id);
  range_count_at_last_scan_ = own_id_ranges_.size();
  return contents;
}

bool BufferedEvents::has_own_events() { return !own_id_ranges_.empty() && !scan_store().own_event_ids.empty(); }

bool BufferedEvents::has_events_of_others() { return scan_store().has_events_of_others; }

bool BufferedEvents::discard_own_events() {
  constexpr std::string_view kReason = "it will be read from the log again";
  if (const StoreContents contents = scan_store(); !contents.own_event_ids.empty()) {
    EventFilter filter;
    filter.ids = contents.own_event_ids;
    (void)store_.cancel(filter, kReason, SIZE_MAX);
    if (Subscriptions subscriptions(store_); subscriptions.any()) {
      subscriptions.update();
      for (const Subscription& one : subscriptions.all()) subscriptions.cancel(one.name, filter, kReason);
    }
  }
  (void)store_.purge(store_.now() + std::chrono::years{100}, SIZE_MAX);
  return !has_own_events();
}

void BufferedEvents::save_for_next_run() {
  std::string text;
  for (const EventIdRange& range : own_id_ranges_)
    text += std::to_string(range.first) + ' ' + std::to_string(range.last) + ' ';
  notes::kBuffered.with_name(metadata_name_).write(store_, text);
}

void BufferedEvents::compact() {
  if (own_id_ranges_.size() > 2 * range_count_at_last_scan_ + 4096) (void)scan_store();
}

}  // namespace waybill::input
