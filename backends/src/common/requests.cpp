#include "common/requests.hpp"

#include <algorithm>

#include "core/internal/sorting.hpp"
#include "sql/page_rows.hpp"

namespace waybill::backends {

void require_inbox_key(std::string_view consumer, std::string_view event_no) {
  constexpr std::size_t kWidth = 64;  // of both columns
  for (const auto& [name, text] : {std::pair{"consumer", consumer}, std::pair{"event_no", event_no}})
    if (utf8_length(text).value_or(kWidth + 1) > kWidth)
      throw InvalidEvent(name, std::string("consume_once: ") + name + " must be UTF-8 of at most 64 characters");
}

std::span<const NewEvent> with_ids(std::span<const NewEvent> events, const IdGenerator& next_id,
                                   std::vector<NewEvent>& copies) {
  if (!next_id) return events;
  copies.assign(events.begin(), events.end());
  for (NewEvent& event : copies) {
    if (!event.id) event.id = next_id();
    if (*event.id < 1) require_valid({&event, 1}, {});
  }
  return copies;
}

void refuse_without_transaction(const char* doing, const char* begin) {
  throw StorageError(ErrorCode::invalid, std::string(doing) +
                                             ": no transaction is open on this connection; begin one (" + begin +
                                             "), write your data and this in it, and commit both");
}

bool is_about_all(const StatsRequest& request) {
  return !request.event_type && !request.topic && !request.created_from && !request.created_until;
}

StatusSet possible_statuses(const EventFilter& filter) {
  StatusSet possible;
  for (const Status status : kAllStatuses) {
    const bool named = filter.statuses.empty() ||
                       std::find(filter.statuses.begin(), filter.statuses.end(), status) != filter.statuses.end();
    const bool dead = filter.dead != true || status == Status::failed;
    const bool due = !filter.due || status == Status::pending || status == Status::failed;
    const bool lease = !filter.lease_expired || status == Status::in_progress;
    if (named && dead && due && lease) possible.insert(status);
  }
  return possible;
}

bool is_about_unsettled(const EventFilter& filter) {
  const StatusSet possible = possible_statuses(filter);
  return !possible.contains(Status::succeeded) && !possible.contains(Status::cancelled);
}

void make_page(std::vector<Event>& events, const Page& page) {
  sort_items(events, [&](const Event& a, const Event& b) { return page.newest_first ? a.id > b.id : a.id < b.id; });
  cut_page(events, page);
}

std::optional<EventFilter> narrowed(EventFilter filter, StatusSet from) {
  std::vector<Status> allowed;
  const StatusSet possible = possible_statuses(filter);
  for (const Status status : kAllStatuses)
    if (possible.contains(status) && from.contains(status)) allowed.push_back(status);
  if (allowed.empty()) return std::nullopt;
  filter.statuses = std::move(allowed);
  return filter;
}

}  // namespace waybill::backends
