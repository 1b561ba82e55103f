// Chooses the new events that a write-once relay delivers without claiming their rows. It reads a "list" of new event
// ids from the store, together with the "blockers": unfinished events that are not new (failed, delayed or in
// progress), which later events of their aggregates must wait for. Each "choice" then takes the next batch from that
// list, and skips the events that must wait or belong to other workers.
//
// The rows don't show what the relay has begun, so UnrecordedWork supplies that: events "in flight" are chosen but not
// settled. If a choice has to skip too many events, it reports head-of-line blocking, and the worker falls back on the
// store's own ("usual") claim.

#include "engine/write_once/new_event_queue.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/internal/sorting.hpp"
#include "core/internal/store_services.hpp"
#include "engine/relay/running.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/endpoint.hpp"

namespace waybill::write_once {
namespace {

/// A choice skips at most this many small events. A large event counts as several, because its whole row was read.
constexpr std::size_t kMaxSkipCostPerPass = 10'000;
/// Skipping this many without filling a batch counts as head-of-line blocking. The store's own claim does better there,
/// because it remembers its place behind the blocked events.
constexpr std::size_t kMaxSkippedWithoutFullBatch = 1000;
constexpr std::size_t kBytesPerSkipCostUnit = 4096;
/// Each list must read all blockers. This many are always acceptable; more are read only for a list that is long enough
/// to be worth it.
constexpr std::size_t kBaseBlockerReadLimit = 2000;
constexpr std::size_t kBlockersPerListedId = 4;
constexpr std::size_t kMaxBlockerReadLimit = 128'000;  ///< This bounds the memory.
/// If too few events were taken from a costly list, the next costly one is tried after this pause.
constexpr Duration kPauseAfterCostlyList = std::chrono::minutes{1};
constexpr std::size_t kMinIdsPerList = 1000;
constexpr std::size_t kBatchesPerList = 16;
constexpr Duration kListLifetime = std::chrono::seconds{1};
/// A list is replaced after this time even without progress. The keys of skipped events are then read again, since
/// plain SQL may have changed them.
constexpr Duration kMaxListLifetime = std::chrono::seconds{5};
/// Events that will probably be skipped are read in pages of this size, which bounds the memory that they take.
constexpr std::size_t kSkippedEventsPerRead = 250;
constexpr std::size_t kMaxPagesPerSearch = 20;

/// Returns whether a delivery is young enough to be expected to end soon. An older one counts as stuck, and other
/// events should get past the events that wait for it.
bool is_expected_to_end_soon(Timestamp sent, Timestamp now) { return std::chrono::abs(now - sent) < kMaxWaitInWindow; }

/// Returns whether no usual claim is running and no other worker has an event of the request's routes in flight.
bool waits_only_for_own_deliveries(const ClaimRequest& request, const UnrecordedWork& active_work) {
  return active_work.running_store_claims.empty() &&
         std::none_of(active_work.in_flight_events.begin(), active_work.in_flight_events.end(), [&](const auto& one) {
           const InFlightEvent& flight = one.second;
           return flight.token.owner != request.owner &&
                  accepts(request.routes, flight.keys.publish_channel, flight.keys.topic);
         });
}

/// Removes the longest run of consecutive ids from `ids`, which must ascend, and tells the request not to list that
/// range. This is safe because the run has no gap into which a late commit could fall.
void skip_longest_id_range(std::vector<std::int64_t>& ids, NewEventsRequest& request) {
  auto best = ids.begin();
  auto best_end = best;
  for (auto first = ids.begin(), end = first; first != ids.end(); first = end) {
    for (++end; end != ids.end() && *end - *(end - 1) <= 1;) ++end;
    if (end - first > best_end - best) std::tie(best, best_end) = std::pair{first, end};
  }
  if (best == best_end) return;
  request.skip_first = *best;
  request.skip_last = *(best_end - 1);
  ids.erase(best, best_end);
}

}  // namespace

EventKeys::EventKeys(const Event& event)
    : aggregate_key(aggregate_hash(event.aggregate_type, event.aggregate_id)),
      partition_hash(Partitions::hash_of(event.aggregate_id)),
      publish_channel(event.publish_channel),
      topic(event.topic) {}

/// One pass over the queue, for one choice. It reads the rows of candidate events a page at a time, and takes or skips
/// each. With ordering, skipping an event makes it skip the later events of the same aggregate too.
class NewEventQueue::QueuePass {
 public:
  QueuePass(NewEventQueue& queue, const ClaimRequest& request, const UnrecordedWork& active_work, Timestamp now)
      : queue_(queue),
        request_(request),
        active_work_(active_work),
        now_(now),
        quota_(request.routes),
        budget_(request.max_bytes) {
    if (request.ordering == Ordering::aggregate)
      for (const auto& [id, flight] : active_work.in_flight_events)
        barriers_.try_emplace(flight.keys.aggregate_key, id, is_expected_to_end_soon(flight.completion.sent, now));
  }

  /// Adds events to `choice` until it is full, the skip limit is reached or the queue ends. An entry that was skipped
  /// before is tested by its remembered keys, and its row is read only if it can be taken now. A page holds what the
  /// batch still lacks, or more once many events have been skipped. `places` are the page's indexes in the queue.
  void run(IWriteOnceTable& table, ChosenEvents& choice) {
    std::deque<Entry>& entries = queue_.entries_;
    std::size_t next = 0;
    while (next < entries.size() && !is_full(choice) && !has_reached_skip_limit()) {
      const std::size_t room =
          std::min(std::max(request_.limit - choice.events.size(), std::min(total_skip_cost_, kSkippedEventsPerRead)),
                   budget_.room_for(queue_.average_event_bytes_));
      std::vector<std::size_t> places;
      std::vector<std::int64_t> ids;
      for (; next < entries.size() && ids.size() < room && !has_reached_skip_limit(); ++next)
        if (Entry& entry = entries[next]; !entry.skipped || !must_skip(entry, *entry.skipped)) {
          places.push_back(next);
          ids.push_back(entry.id);
        }
      if (ids.empty()) break;
      UnclaimedEvents read = table.read_unclaimed(ids, request_.max_bytes == 0 ? 0 : budget_.left());
      choice.needs_claim = choice.needs_claim || read.needs_claim;
      if (read.looked_at < ids.size()) next = places[read.looked_at];
      take_or_skip_events(std::span(places).first(read.looked_at), read.events, request_.limit - choice.events.size());
      if (choice.events.empty())
        choice.events = std::move(read.events);
      else
        std::move(read.events.begin(), read.events.end(), std::back_inserter(choice.events));
    }
    const auto end = entries.begin() + static_cast<std::ptrdiff_t>(next);
    entries.erase(std::remove_if(entries.begin(), end, [](const Entry& entry) { return entry.is_consumed; }), end);
  }

  [[nodiscard]] bool is_full(const ChosenEvents& choice) const {
    return choice.events.size() == request_.limit || budget_.spent();
  }
  [[nodiscard]] bool has_reached_skip_limit() const { return total_skip_cost_ >= kMaxSkipCostPerPass; }
  [[nodiscard]] bool has_skipped_many_stuck_events() const {
    return total_skip_cost_ - short_wait_skip_cost_ >= kMaxSkippedWithoutFullBatch;
  }
  /// Returns whether most of the skipped events only wait for deliveries that should end soon.
  [[nodiscard]] bool has_mostly_skipped_brief_waits() const { return short_wait_skip_cost_ > total_skip_cost_ / 2; }
  [[nodiscard]] bool has_waited_for_scheduled() const { return has_waited_for_scheduled_; }
  [[nodiscard]] std::int64_t last_skipped_id() const { return last_skipped_id_; }
  /// Returns whether this pass could take the event, whose id is higher than those of all skipped events.
  [[nodiscard]] bool is_event_eligible(const Event& row) {
    Entry entry{.id = row.id, .create_time = row.create_time};
    return is_new_event(row) && !active_work_.in_flight_events.contains(row.id) &&
           !must_skip(entry, to_skipped_event(row));
  }

 private:
  // The event that the later events of an aggregate wait for, and whether that wait should end soon.
  struct AggregateBarrier {
    AggregateBarrier(std::int64_t first, bool is_expected_to_end_soon)
        : id(first), is_short_wait(is_expected_to_end_soon) {}
    std::int64_t id;
    bool is_short_wait;
  };

  static SkippedEvent to_skipped_event(const Event& row) {
    return {EventKeys(row), row.event_type, row.routing_key.value_or(""),
            1 + content_bytes(row) / kBytesPerSkipCostUnit, row.deleted};
  }

  /// Takes or skips each event that was read for the entries at `places`. It leaves in `events` only those that it
  /// takes, at most `most`. Usually it takes all, and then none has to be moved.
  void take_or_skip_events(std::span<const std::size_t> places, std::vector<Event>& events, std::size_t most) {
    std::size_t bytes = 0;
    for (const Event& event : events) bytes += content_bytes(event);
    if (!events.empty()) queue_.average_event_bytes_ = bytes / events.size();
    auto event = events.begin();
    std::size_t taken = 0;
    for (const std::size_t place : places) {
      if (taken == most || budget_.spent()) break;
      Entry& entry = queue_.entries_[place];
      entry.is_consumed = true;
      // Both sequences ascend, so an entry without a matching event has lost its row.
      if (event == events.end() || event->id != entry.id) continue;
      Event& row = *event++;
      if (is_final(row.publish_status)) continue;
      SkippedEvent keys = to_skipped_event(row);
      entry.create_time = row.create_time;
      if (!row.deleted && !is_new_event(row)) {
        // The event was claimed or delayed since the list was made, so it is now a blocker.
        queue_.give_back(row.id, keys.keys);
      } else if (!row.deleted && active_work_.old_records.locked().contains(row.id)) {
        queue_.add_blocker(keys.keys.aggregate_key, row.id);
      } else if (must_skip(entry, keys)) {
        std::shared_ptr<const SkippedEvent>& last = last_skipped_by_aggregate_[keys.keys.aggregate_key];
        if (last == nullptr || *last != keys) last = std::make_shared<const SkippedEvent>(std::move(keys));
        entry.skipped = last;
        entry.is_consumed = false;
      } else {
        quota_.take();
        budget_.take(row);
        if (Event& kept = events[taken++]; &kept != &row) kept = std::move(row);
      }
    }
    events.resize(taken);
  }

  /// Returns whether the event must be skipped. If so, it adds the event's cost to the totals and, with ordering, holds
  /// back the rest of its aggregate. An event is skipped if:
  /// - it is not "ours": it is deleted, outside the request's routes or partitions, or over its endpoint's quota;
  /// - a usual claim that is running might take it; or
  /// - with ordering, an earlier event of its aggregate is in flight, was skipped in this pass, or is a blocker, or
  ///   one that was scheduled fell due before it was created.
  ///
  /// The wait counts as short if it is only for a running claim or for a delivery that has begun recently.
  bool must_skip(Entry& entry, const SkippedEvent& event) {
    const std::int64_t id = entry.id;
    const EventKeys& keys = event.keys;
    const auto covers = [&](const RouteFilter* routes) { return accepts(*routes, keys.publish_channel, keys.topic); };
    const bool is_ours = !event.deleted && covers(&request_.routes) &&
                         request_.partitions.has_hash(keys.partition_hash) &&
                         quota_.allows(keys.publish_channel, keys.topic, event.event_type, event.routing_key);
    bool is_short_wait = is_ours && std::any_of(active_work_.running_store_claims.begin(),
                                                active_work_.running_store_claims.end(), covers);
    bool can_take = is_ours && !is_short_wait;
    if (request_.ordering == Ordering::aggregate && !event.deleted) {
      const auto barrier = barriers_.find(keys.aggregate_key);
      const auto blocker = queue_.blocker_id_by_aggregate_.find(keys.aggregate_key);
      if (barrier != barriers_.end() && barrier->second.id < id) {
        is_short_wait = is_ours && barrier->second.is_short_wait;
        can_take = false;
      } else if (!can_take || (blocker != queue_.blocker_id_by_aggregate_.end() && blocker->second < id)) {
        const auto claim = active_work_.last_claim_by_aggregate.find(keys.aggregate_key);
        is_short_wait = is_short_wait || (is_ours && claim != active_work_.last_claim_by_aggregate.end() &&
                                          is_expected_to_end_soon(claim->second, now_));
        barriers_.insert_or_assign(keys.aggregate_key, AggregateBarrier(id, is_short_wait));
        can_take = false;
      } else if (const auto due = queue_.due_by_aggregate_.find(keys.aggregate_key);
                 due != queue_.due_by_aggregate_.end() && due->second.id < id && due->second.due <= entry.create_time) {
        barriers_.insert_or_assign(keys.aggregate_key, AggregateBarrier(id, false));
        has_waited_for_scheduled_ = true;
        can_take = false;
      }
    }
    if (can_take) return false;
    entry.waits_for_brief_delivery = is_short_wait;
    last_skipped_id_ = std::max(last_skipped_id_, id);
    total_skip_cost_ += event.skip_cost;
    if (is_short_wait) short_wait_skip_cost_ += event.skip_cost;
    return true;
  }

  NewEventQueue& queue_;
  const ClaimRequest& request_;
  const UnrecordedWork& active_work_;
  Timestamp now_;
  EndpointQuota quota_;
  ByteBudget budget_;
  // For each aggregate, its first event that is in flight or was skipped.
  std::unordered_map<std::uint64_t, AggregateBarrier> barriers_;
  // The keys of each aggregate's last skipped event. The next entry shares that object if its keys are equal.
  std::unordered_map<std::uint64_t, std::shared_ptr<const SkippedEvent>> last_skipped_by_aggregate_;
  std::int64_t last_skipped_id_{0};
  std::size_t total_skip_cost_{0};
  std::size_t short_wait_skip_cost_{0};
  bool has_waited_for_scheduled_{false};
};

// Reads a new list if one is wanted, and makes one pass over it. The pass ends in one of three ways:
// 1. The batch is full. If it is full by bytes and not by count, `may_have_more` tells the worker to go on.
// 2. It has reached the skip limit, mostly on events whose wait should be short. The worker then waits. This counts as
//    head-of-line blocking only if nothing was chosen and an event that could be taken lies further back.
// 3. The list has no more to give. This is head-of-line blocking if the list was costly and has not paid for itself, or
//    if even a fresh list is incomplete or has too many stuck events. If more events may exist, the worker chooses
//    again.
ChosenEvents NewEventQueue::choose(IEventRepository& store, const ClaimRequest& request, Partitions listed,
                                   const UnrecordedWork& active_work, Timestamp now) {
  IWriteOnceTable& table = *store.services().write_once_table();
  if (std::exchange(partitions_, listed) != listed) discard_list();
  ChosenEvents choice;
  const Duration age = std::chrono::abs(now - listed_at_.value_or(now));
  const bool wants_list = is_list_unamortized() ? age >= kMaxListLifetime
                                                : is_stale_ || entries_.size() < request.limit || age >= kListLifetime;
  choice.has_refreshed_list = !listed_at_ || wants_list;
  try {
    if (choice.has_refreshed_list) refresh_list(table, request, active_work, now);
    for (; !scheduled_.empty() && scheduled_.back().due <= now; scheduled_.pop_back()) {
      ScheduledEvent& first =
          due_by_aggregate_.try_emplace(scheduled_.back().aggregate, scheduled_.back()).first->second;
      first.id = std::min(first.id, scheduled_.back().id);
    }
    QueuePass queue_pass(*this, request, active_work, now);
    if (!is_list_incomplete_) queue_pass.run(table, choice);
    chosen_event_count_ += choice.events.size();
    if (queue_pass.is_full(choice)) {
      choice.may_have_more = choice.events.size() < request.limit;
    } else if (queue_pass.has_reached_skip_limit() && queue_pass.has_mostly_skipped_brief_waits()) {
      choice.should_wait = true;
      choice.waits_for_own_deliveries = waits_only_for_own_deliveries(request, active_work);
      choice.head_of_line_blocked = choice.may_have_more =
          choice.events.empty() && finds_event_behind_skipped(store, queue_pass, now);
    } else {
      is_stale_ = true;
      choice.head_of_line_blocked =
          is_list_unamortized() ||
          (choice.has_refreshed_list &&
           (is_list_incomplete_ || queue_pass.has_reached_skip_limit() || queue_pass.has_skipped_many_stuck_events()));
      if (choice.head_of_line_blocked) skipped_keys_read_at_ = now + kClaimFallbackPeriod;
      choice.may_have_more = !choice.has_refreshed_list || is_list_truncated_ || choice.head_of_line_blocked;
    }
    if (queue_pass.has_waited_for_scheduled() && choice.has_refreshed_list)
      choice.head_of_line_blocked = choice.may_have_more = true;
  } catch (...) {
    discard_list();  // Events may have left the queue.
    throw;
  }
  return choice;
}

// Returns whether an event that could be taken waits behind the skipped ones. One aggregate's backlog may be long and
// yet move steadily. Usual claims would get past it, but they are worth their second write only if something waits
// there. The search reads each row once, without its payload, and keeps nothing of it.
bool NewEventQueue::finds_event_behind_skipped(IEventRepository& store, QueuePass& queue_pass, Timestamp now) {
  if (std::chrono::abs(now - searched_at_) < kHiddenEventSearchInterval) return false;
  searched_at_ = now;
  searched_up_to_id_ = std::max(searched_up_to_id_, queue_pass.last_skipped_id());
  EventFilter filter;
  filter.statuses = {Status::pending};
  for (std::size_t read = 0; read < kMaxPagesPerSearch; ++read) {
    const std::vector<Event> rows =
        store.query(filter, {.limit = kSkippedEventsPerRead, .after_id = searched_up_to_id_, .payloads = false});
    for (const Event& row : rows) {
      if (queue_pass.is_event_eligible(row)) return true;
      searched_up_to_id_ = row.id;
    }
    if (rows.size() < kSkippedEventsPerRead) break;
  }
  return false;
}

// Reads a list from the store. If it has more blockers than `asked` allows, it is read again with higher limits, as
// long as it has at least one fresh id for every kBlockersPerListedId blockers. That keeps the cost of reading blockers
// constant for each event. Such a list is "costly", and counts as "amortized" once enough events were chosen from it.
// `known` is how many of the listed ids belong to events that are in flight or delivered, and so are not fresh.
NewEvents NewEventQueue::read_list(IWriteOnceTable& table, NewEventsRequest& asked, std::size_t known, Timestamp now) {
  const bool may_grow = chosen_event_count_ >= amortized_at_chosen_count_ ||
                        std::chrono::abs(now - last_costly_list_at_) >= kPauseAfterCostlyList;
  NewEvents found = table.list_new(asked);
  is_list_costly_ = false;
  while (may_grow && found.blockers.size() > asked.most_blockers) {
    const std::size_t ids = found.ids.size() - std::min(known, found.ids.size());
    const std::size_t worth = std::min(ids * kBlockersPerListedId, kMaxBlockerReadLimit);
    if (worth <= asked.most_blockers) break;
    asked.most_blockers = worth;
    asked.limit = std::max(asked.limit, known + worth);
    found = {};
    found = table.list_new(asked);
    is_list_costly_ = true;
    last_costly_list_at_ = now;
    // Half of the list must be used, but no more events than there are blockers.
    amortized_at_chosen_count_ =
        chosen_event_count_ +
        std::min((found.ids.size() - std::min(known, found.ids.size())) / 2, found.blockers.size());
  }
  return found;
}

// Replaces the queue's entries and blockers by a new list. Events in flight are still pending in the
// store, so the limit is raised by their number and their ids are dropped from the result.
void NewEventQueue::refresh_list(IWriteOnceTable& table, const ClaimRequest& request, const UnrecordedWork& active_work,
                                 Timestamp now) {
  NewEventsRequest asked{.partitions = partitions_,
                         .most_blockers = request.ordering == Ordering::aggregate ? kBaseBlockerReadLimit : 0,
                         .dead_head = request.dead_head};
  std::vector<std::int64_t> in_flight;
  in_flight.reserve(active_work.in_flight_events.size());
  for (const auto& [id, flight] : active_work.in_flight_events) in_flight.push_back(id);
  // A relay that keeps up with its writer makes a list for each batch, and most pending rows are then its own flights.
  skip_longest_id_range(in_flight, asked);
  const std::size_t known = in_flight.size() + active_work.old_records.locked().size();
  asked.limit = known + std::min(entries_.size(), kMaxSkipCostPerPass) +
                std::max(kMinIdsPerList, kBatchesPerList * request.limit);
  const NewEvents found = read_list(table, asked, known, now);

  // Entries that stay in the list keep the remembered keys of their skipped events, unless those are due to be read
  // again. The merge below relies on `found.ids` and `before` both ascending.
  std::deque<Entry> before = std::exchange(entries_, {});
  const bool are_keys_old =
      now - skipped_keys_read_at_ >= kMaxListLifetime || skipped_keys_read_at_ - now > kClaimFallbackPeriod;
  if (are_keys_old) std::erase_if(before, [](const Entry& entry) { return !entry.waits_for_brief_delivery; });
  if (are_keys_old || before.empty()) skipped_keys_read_at_ = now;
  auto old = before.begin();
  for (const std::int64_t id : found.ids) {
    while (old != before.end() && old->id < id) ++old;
    if (active_work.in_flight_events.contains(id)) continue;
    entries_.push_back(old != before.end() && old->id == id ? std::move(*old) : Entry{id});
  }
  blocker_id_by_aggregate_.clear();
  scheduled_.clear();
  due_by_aggregate_.clear();
  for (const Blocker& one : found.blockers)
    if (const std::uint64_t aggregate = aggregate_hash(one.aggregate_type, one.aggregate_id); one.scheduled_for)
      scheduled_.push_back({*one.scheduled_for, aggregate, one.id});
    else
      add_blocker(aggregate, one.id);
  sort_items(scheduled_, [](const auto& a, const auto& b) { return a.due > b.due; });
  first_due_ = found.first_due;
  listed_at_ = now;
  is_stale_ = false;
  is_list_truncated_ = found.ids.size() >= asked.limit;
  is_list_incomplete_ = found.incomplete;
}

void NewEventQueue::add_blocker(std::uint64_t aggregate, std::int64_t id) {
  std::int64_t& first = blocker_id_by_aggregate_.try_emplace(aggregate, id).first->second;
  first = std::min(first, id);
}

void NewEventQueue::give_back(std::int64_t id, const EventKeys& keys) {
  add_blocker(keys.aggregate_key, id);
  is_stale_ = true;
}

void NewEventQueue::discard_list() noexcept {
  entries_.clear();
  listed_at_.reset();
  searched_up_to_id_ = 0;
}

}  // namespace waybill::write_once
