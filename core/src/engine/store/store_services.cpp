// The bodies of StoreServices. Counts page through query(), so they are no snapshot: an event that changes meanwhile
// is counted once, in the state in which its page found it.

#include "core/internal/store_services.hpp"

#include <algorithm>
#include <map>
#include <tuple>

#include "core/internal/ages.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/sorting.hpp"
#include "engine/store/queries.hpp"
#include "waybill/store_logic.hpp"

namespace waybill::detail {
namespace {

[[noreturn]] void refuse_archive() {
  throw StorageError(ErrorCode::invalid, "this store has no archive; purge its finished events instead");
}

[[noreturn]] void refuse_consuming() {
  throw StorageError(ErrorCode::invalid, "a source needs a store that lasts, such as sqlite:FILE");
}

}  // namespace

EventFilter filter_of(const StatsRequest& request) {
  EventFilter filter;
  filter.event_type = request.event_type;
  filter.topic = request.topic;
  filter.created_from = request.created_from;
  filter.created_until = request.created_until;
  return filter;
}

void add_to(Stats& stats, const Event& event) {
  ++stats.by_status[static_cast<std::size_t>(event.publish_status)];
  if (is_dead(event)) ++stats.dead;
  if (event.publish_status == Status::pending && !stats.oldest_pending) stats.oldest_pending = event.create_time;
}

void StoreServices::scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) {
  scan_by_pages(page, visit, [&](const Page& part) { return repository_.query(filter, part); });
}

Stats StoreServices::stats(const StatsRequest& request) {
  Stats counted;
  for_each_event(repository_, filter_of(request), [&](const Event& event) { add_to(counted, event); });
  read_counters(counted);
  return with_true_oldest(counted, request, repository_);
}

Backlog StoreServices::backlog() {
  Stats counted;
  std::optional<Timestamp> oldest;
  const EventFilter filter = events_with({Status::pending, Status::in_progress, Status::failed});
  for_each_event(repository_, filter, [&](const Event& event) {
    add_to(counted, event);
    if (!oldest && !is_dead(event)) oldest = event.create_time;
  });
  return with_true_oldest(Backlog{counted.of(Status::pending), counted.of(Status::in_progress),
                                  counted.of(Status::failed) - counted.dead, oldest, counted.dead},
                          repository_);
}

std::vector<ChannelBacklog> StoreServices::backlog_by_channel() {
  CountsByChannel counts;
  for_each_event(repository_, unfinished_events(), [&](const Event& one) {
    ++counts[{one.publish_channel, one.topic}];
  });
  std::vector<ChannelBacklog> lines;
  for (const auto& [destination, count] : counts) lines.push_back({destination.first, destination.second, count});
  return lines;
}

EventCounts StoreServices::count_all() { return {stats({}), backlog(), backlog_by_channel()}; }

CountsByChannel StoreServices::count_scheduled(const StatsRequest& request) {
  EventFilter filter = filter_of(request);
  filter.statuses = {Status::pending};
  const Timestamp now = repository_.now();
  CountsByChannel counts;
  for_each_event(repository_, filter, [&](const Event& one) {
    if (!holds_aggregate(one, now)) ++counts[{one.publish_channel, one.topic}];
  });
  return counts;
}

std::vector<Event> StoreServices::sample_backlog(std::size_t limit) {
  // The events of each status, and apart from those the new ones, each by the time at which their wait ends.
  std::map<std::pair<Status, bool>, std::map<std::pair<std::optional<Timestamp>, std::int64_t>, Event>> fronts;
  for_each_event(repository_, unfinished_events(), [&](Event& event) {
    const auto end = event.publish_status == Status::in_progress ? event.lock_until : event.next_retry_time;
    auto& front = fronts[{event.publish_status, end.has_value()}];
    front.emplace(std::pair{end, event.id}, event);
    if (front.size() > limit) front.erase(std::prev(front.end()));
  });
  std::vector<Event> events;
  for (auto& [kind, front] : fronts)
    for (auto& [place, event] : front) events.push_back(std::move(event));
  sort_items(events, [](const Event& a, const Event& b) { return a.id < b.id; });
  return events;
}

std::vector<DailyCount> StoreServices::daily_stats(const DailyStatsRequest& request) {
  std::map<std::tuple<Day, std::string, Status>, std::uint64_t> counts;
  for_each_event(repository_, filter_of({request.event_type, {}, request.from, request.until}), [&](const Event& one) {
    ++counts[{std::chrono::floor<std::chrono::days>(one.create_time), one.event_type, one.publish_status}];
  });
  std::vector<DailyCount> lines;
  for (const auto& [key, count] : counts)
    lines.push_back({std::get<0>(key), std::get<1>(key), std::get<2>(key), count});
  return lines;
}

void StoreServices::set_note(std::string_view name, std::string_view value) {
  // A round fails only if another writer has succeeded.
  while (!repository_.replace_note(name, repository_.note(name).value_or(""), value)) continue;
}

std::size_t StoreServices::archive(Timestamp /*before*/, std::size_t /*limit*/) { refuse_archive(); }

std::vector<Event> StoreServices::find_all(std::span<const std::string> numbers) {
  std::vector<Event> found;
  for (const std::string& number : numbers)
    if (std::optional<Event> event = repository_.find(number)) found.push_back(*std::move(event));
  return found;
}

void StoreServices::walk(const EventFilter& filter, const EventsVisitor& visit, bool /*and_deleted*/) {
  for_each_event(repository_, filter, [&](Event& event) { visit({&event, 1}); });
}

void StoreServices::read_counters(Stats& stats) { stats.purged = notes::kPurgedCount.read(repository_); }

std::size_t StoreServices::erase(IEventRepository& outer, std::span<const Event> events, Timestamp before) {
  std::vector<std::int64_t> ids;
  for (const Event& event : events)
    if (is_final(event.publish_status)) ids.insert(std::ranges::upper_bound(ids, event.id), event.id);
  return purge_through(outer, {before, ids.size(), ids});
}

std::size_t StoreServices::count_due(Removal removal, Timestamp before, std::size_t most) {
  if (removal == Removal::archive) refuse_archive();
  std::size_t count = 0;
  visit_events(repository_, finished_events(), [&](const Event& event) {
    if (count < most && matches(PurgeRequest{before}, event)) ++count;
    return count < most;
  });
  return count;
}

std::size_t StoreServices::sample_overdue(Removal removal, Timestamp before, std::size_t rows) {
  if (removal == Removal::archive || has_undated()) return 0;
  const std::vector<Event> front = repository_.query(finished_events(), {rows, false, {}, false});
  const auto is_overdue = [&](const Event& event) { return matches(PurgeRequest{before}, event); };
  return static_cast<std::size_t>(std::count_if(front.begin(), front.end(), is_overdue));
}

void StoreServices::append_dead(std::span<const NewEvent>, std::span<const std::string>) { refuse_consuming(); }
void StoreServices::replace_dead(std::span<const NewEvent>) { refuse_consuming(); }
bool StoreServices::is_consumed(std::string_view, std::string_view) { refuse_consuming(); }
void StoreServices::mark_consumed(std::string_view, std::span<const std::string>) { refuse_consuming(); }

}  // namespace waybill::detail
