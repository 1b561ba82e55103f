// Which events a store's call selects, and what an append makes of its batch. lifecycle.cpp has the changes of events,
// and claim_selector.cpp the choice of a claim.

#include "waybill/store_logic.hpp"

#include <algorithm>
#include <unordered_map>
#include <unordered_set>

#include "base/utf8.hpp"
#include "core/internal/store_requests.hpp"

namespace waybill {
namespace {

template <class Text>
bool matches_if_set(const std::optional<std::string>& wanted, const Text& value) {
  return !wanted || *wanted == value;
}

}  // namespace

void require_sensible(const ClaimRequest& request) {
  const auto length = utf8_length(request.owner);
  if (!length || *length == 0 || *length > 128)
    throw StorageError(ErrorCode::invalid, "claim: the owner's name must have 1 to 128 characters");
  if (request.limit == 0) throw StorageError(ErrorCode::invalid, "claim: the limit must be at least 1");
  if (request.lease <= Duration::zero()) throw StorageError(ErrorCode::invalid, "claim: the lease must be above 0");
}

void require_sensible(std::span<const Settlement> settlements) {
  for (const Settlement& settlement : settlements)
    if (!transition(settlement.command).fenced)
      throw StorageError(ErrorCode::invalid,
                         "settle: '" + std::string(to_string(settlement.command)) + "' is not a way to end a claim");
}

void require_sensible(const PublishedRequest& request) {
  if (request.limit == 0) throw StorageError(ErrorCode::invalid, "replay: the limit must be at least 1");
}

void refuse_taken_id(const NewEvent& event) {
  throw StorageError(ErrorCode::invalid, event.event_no + ": another event has the id " +
                                             std::to_string(event.id.value_or(0)) +
                                             ", or a unique key refuses the row");
}

namespace {

// The stored due time is the writer's only until it has come: a relay then moves it for each retry. So a given time
// that is earlier than the row's last change proves nothing, unless the row still waits for its first time. A column
// may have rounded the time to seconds.
bool asks_for_another_time(const Event& stored, const NewEvent& event) {
  if (!event.next_retry_time) return false;
  if (stored.next_retry_time &&
      std::chrono::abs(*event.next_retry_time - *stored.next_retry_time) < std::chrono::seconds{1})
    return false;
  const bool is_scheduled =
      stored.publish_status == Status::pending && stored.version == 0 && stored.next_retry_time > stored.update_time;
  return is_scheduled || *event.next_retry_time > stored.update_time;
}

}  // namespace

AppendResult repetition_of(const Event& stored, const NewEvent& event) {
  std::string difference = content_difference(stored, event);
  if (difference.empty() && asks_for_another_time(stored, event)) difference = "next_retry_time";
  if (!difference.empty()) return {AppendStatus::conflict, stored.id, std::move(difference)};
  return {
      stored.publish_status == Status::cancelled ? AppendStatus::cancelled : AppendStatus::duplicate, stored.id, {}};
}

EventConflict conflict_of(std::string_view event_no, const AppendResult& result) {
  return {std::string(event_no), result.difference,
          "append: event '" + utf8::for_message(event_no) +
              "' was not stored, because the event that has this number " + "differs in " + result.difference};
}

std::vector<AppendResult> without_conflicts(std::span<const NewEvent> events, std::vector<AppendResult> results) {
  for (std::size_t at = 0; at < results.size(); ++at)
    if (results[at].status == AppendStatus::conflict) throw conflict_of(events[at].event_no, results[at]);
  return results;
}

AppendPlan plan_append(std::span<const NewEvent> events, Timestamp now, const AppendLookups& store,
                       const Limits& limits) {
  require_valid(events, limits);
  AppendPlan plan{.last_id = store.last_id};
  // A number or an id may also be taken by an earlier event of this batch, which the store does not have yet.
  std::unordered_map<std::string_view, std::size_t> row_by_number;
  std::unordered_set<std::int64_t> ids;
  for (const NewEvent& event : events) {
    const auto earlier = row_by_number.find(event.event_no);
    if (const std::optional<Event> known =
            earlier != row_by_number.end() ? plan.rows[earlier->second] : store.find(event.event_no)) {
      plan.results.push_back(repetition_of(*known, event));
      continue;
    }
    const std::int64_t id = id_for(event, plan.last_id);
    if (!ids.insert(id).second || (id <= store.last_id && store.has_id(id))) refuse_taken_id(event);
    plan.last_id = std::max(plan.last_id, id);
    row_by_number.emplace(event.event_no, plan.rows.size());
    plan.rows.push_back(new_row(event, id, now));
    plan.results.push_back({AppendStatus::inserted, id, {}});
  }
  return plan;
}

bool matches(const EventFilter& filter, const Event& event, Timestamp now) {
  if (event.deleted) return false;
  if (filter.ids && std::find(filter.ids->begin(), filter.ids->end(), event.id) == filter.ids->end()) return false;
  if (!filter.statuses.empty() &&
      std::find(filter.statuses.begin(), filter.statuses.end(), event.publish_status) == filter.statuses.end())
    return false;
  if (filter.dead && *filter.dead != is_dead(event)) return false;
  if (filter.due && !is_claimable(event, now)) return false;
  if (filter.lease_expired && !(event.publish_status == Status::in_progress && event.lock_until <= now)) return false;
  return matches_if_set(filter.event_no, event.event_no) &&
         matches_if_set(filter.aggregate_type, event.aggregate_type) &&
         matches_if_set(filter.aggregate_id, event.aggregate_id) &&
         matches_if_set(filter.event_type, event.event_type) && matches_if_set(filter.topic, event.topic) &&
         matches_if_set(filter.publish_channel, event.publish_channel) &&
         matches_if_set(filter.trace_id, event.trace_id) &&
         (!filter.created_from || event.create_time >= *filter.created_from) &&
         (!filter.created_until || event.create_time < *filter.created_until) &&
         (!filter.min_retry_count || event.retry_count >= *filter.min_retry_count);
}

bool matches(const PurgeRequest& request, const Event& event) {
  return is_final(event.publish_status) && event.update_time < request.before &&
         (!request.ids || std::binary_search(request.ids->begin(), request.ids->end(), event.id));
}

bool PageSelector::offer(const Event& event) {
  const auto has_room = [this] { return events_.size() < page_.limit && !budget_.spent(); };
  const bool is_passed =
      page_.after_id && (page_.newest_first ? event.id >= *page_.after_id : event.id <= *page_.after_id);
  if (!is_passed && has_room() && matches(filter_, event, now_)) {
    Event& added = events_.emplace_back(event);
    if (!page_.payloads) std::string().swap(added.event_payload);  // clear() would keep the memory.
    budget_.take(added);
  }
  return has_room();
}

void note_held(const PublishedRequest& request, std::string_view publish_channel,
               const std::optional<std::string>& topic, const Position& position, PublishedPage& page) {
  if (!accepts(request.routes, publish_channel, topic)) return;
  if (!page.in_progress || position < *page.in_progress) page.in_progress = position;
}

void add_published(const PublishedRequest& request, Event event, PublishedPage& page) {
  page.seen = position_of(event);
  if (is_wanted(request, event)) page.events.push_back(std::move(event));
}

}  // namespace waybill
