#include "write_once/new_event_queue.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "relay/running.hpp"
#include "waybill/byte_budget.hpp"
#include "waybill/endpoint.hpp"

namespace waybill::write_once {
namespace {

/// A choice passes over so many small events at most. A large one weighs more, because it was read whole.
constexpr std::size_t kMostPassed = 10'000;
/// Without a full batch to show for it, so many are too many: the store's own claim keeps its place behind them.
constexpr std::size_t kMostPassedInVain = 1000;
constexpr std::size_t kBytesPerWeight = 4096;
/// Each list reads all blockers. So many are read for any list, and more for one that is long enough to be worth it.
constexpr std::size_t kFewBlockers = 2000;
constexpr std::size_t kBlockersPerListedId = 4;
constexpr std::size_t kMostBlockers = 128'000;  ///< This bounds the memory.
/// If too few events were taken from such a list, the next is tried after so long.
constexpr Duration kPauseAfterCostlyList = std::chrono::minutes{1};
constexpr std::size_t kShortestList = 1000;
constexpr std::size_t kBatchesPerList = 16;
/// Rows that are delivered and not written are listed again each time. So many of them are read for each event that
/// was chosen or written since the last list, which keeps the cost of an event independent of the backlog.
constexpr std::size_t kRelistedPerEvent = 8;
constexpr Duration kListLife = std::chrono::seconds{1};
/// Even without progress a list is renewed after so long. Keys are read again then, as plain SQL may change them.
constexpr Duration kLongestListLife = std::chrono::seconds{5};
/// Events that will probably be passed over are read so many at a time, which bounds the memory for that.
constexpr std::size_t kPassedPerRead = 250;
constexpr std::size_t kReadsPerSearch = 20;

/// A delivery that takes longer is taken to be stuck, and other events should get past its followers.
bool is_brief(Timestamp sent, Timestamp now) { return std::chrono::abs(now - sent) < kLongestWait; }

bool waits_for_nobody_else(const ClaimRequest& request, const Underway& underway) {
  return underway.usual_claims.empty() &&
         std::none_of(underway.flights.begin(), underway.flights.end(), [&](const auto& one) {
           const Flight& flight = one.second;
           return flight.token.owner != request.owner &&
                  accepts(request.routes, flight.keys.publish_channel, flight.keys.topic);
         });
}

/// Removes the longest run of consecutive ids, and has the request skip it: no late commit can fall between them.
void skip_longest_run(std::vector<std::int64_t>& ids, NewEventsRequest& request) {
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
    : aggregate(aggregate_hash(event.aggregate_type, event.aggregate_id)),
      partition_hash(Partitions::hash_of(event.aggregate_id)),
      publish_channel(event.publish_channel),
      topic(event.topic) {}

/// One pass over the queue. It reads a page of the events that it may be able to take, and then decides on each.
class NewEventQueue::Walk {
 public:
  Walk(NewEventQueue& queue, const ClaimRequest& request, const Underway& underway, Timestamp now)
      : queue_(queue),
        request_(request),
        underway_(underway),
        now_(now),
        quota_(request.routes),
        budget_(request.max_bytes) {
    if (request.ordering == Ordering::aggregate)
      for (const auto& [id, flight] : underway.flights)
        holds_.try_emplace(flight.keys.aggregate, id, is_brief(flight.completion.sent, now));
  }

  void run(IWriteOnceTable& table, Choice& choice) {
    std::deque<Entry>& entries = queue_.entries_;
    std::size_t next = 0;
    while (next < entries.size() && !is_full(choice) && !is_exhausted()) {
      const std::size_t room =
          std::min(std::max(request_.limit - choice.events.size(), std::min(passed_, kPassedPerRead)),
                   budget_.room_for(queue_.event_bytes_));
      std::vector<std::size_t> places;
      std::vector<std::int64_t> ids;
      for (; next < entries.size() && ids.size() < room && !is_exhausted(); ++next)
        if (Entry& entry = entries[next]; !entry.passed || !passes(entry, *entry.passed)) {
          places.push_back(next);
          ids.push_back(entry.id);
        }
      if (ids.empty()) break;
      UnclaimedEvents read = table.read_unclaimed(ids, request_.max_bytes == 0 ? 0 : budget_.left());
      choice.needs_claim = choice.needs_claim || read.needs_claim;
      if (read.looked_at < ids.size()) next = places[read.looked_at];
      decide(std::span(places).first(read.looked_at), read.events, request_.limit - choice.events.size());
      if (choice.events.empty())
        choice.events = std::move(read.events);
      else
        std::move(read.events.begin(), read.events.end(), std::back_inserter(choice.events));
    }
    const auto end = entries.begin() + static_cast<std::ptrdiff_t>(next);
    entries.erase(std::remove_if(entries.begin(), end, [](const Entry& entry) { return entry.gone; }), end);
  }

  [[nodiscard]] bool is_full(const Choice& choice) const {
    return choice.events.size() == request_.limit || budget_.spent();
  }
  [[nodiscard]] bool is_exhausted() const { return passed_ >= kMostPassed; }
  [[nodiscard]] bool has_passed_many_for_long() const { return passed_ - passed_briefly_ >= kMostPassedInVain; }
  /// Returns whether most of what it has passed over will soon be free without anybody's help.
  [[nodiscard]] bool has_passed_briefly() const { return passed_briefly_ > passed_ / 2; }
  [[nodiscard]] std::int64_t last_passed() const { return last_passed_; }
  /// Returns whether it could take the event, which is behind all that it has passed over.
  [[nodiscard]] bool could_take(const Event& row) {
    Entry entry{row.id};
    return is_new_event(row) && !underway_.flights.contains(row.id) && !passes(entry, keys_of(row));
  }

 private:
  struct Hold {
    Hold(std::int64_t first, bool is_brief) : id(first), brief(is_brief) {}
    std::int64_t id;
    bool brief;
  };

  static Passed keys_of(const Event& row) {
    return {EventKeys(row), row.event_type, row.routing_key.value_or(""), 1 + content_bytes(row) / kBytesPerWeight,
            row.deleted};
  }

  /// Leaves only the events that it takes, `most` at most. Usually those are all, and then none has to be moved.
  void decide(std::span<const std::size_t> places, std::vector<Event>& events, std::size_t most) {
    std::size_t bytes = 0;
    for (const Event& event : events) bytes += content_bytes(event);
    if (!events.empty()) queue_.event_bytes_ = bytes / events.size();
    auto event = events.begin();
    std::size_t taken = 0;
    for (const std::size_t place : places) {
      if (taken == most || budget_.spent()) break;
      Entry& entry = queue_.entries_[place];
      entry.gone = true;
      if (event == events.end() || event->id != entry.id) continue;
      Event& row = *event++;
      // Since the list was made, the id may have gone to an event of another relay's partition.
      if (is_final(row.publish_status) || !queue_.partitions_.has(row.aggregate_id)) continue;
      Passed keys = keys_of(row);
      if (!row.deleted && !is_new_event(row)) {
        queue_.give_back(row.id, keys.keys);
      } else if (passes(entry, keys)) {
        std::shared_ptr<const Passed>& last = last_keys_[keys.keys.aggregate];
        if (last == nullptr || *last != keys) last = std::make_shared<const Passed>(std::move(keys));
        entry.passed = last;
        entry.gone = false;
      } else {
        quota_.take();
        budget_.take(row);
        if (Event& kept = events[taken++]; &kept != &row) kept = std::move(row);
      }
    }
    events.resize(taken);
  }

  /// Returns true, and takes note, if the event must be passed over.
  bool passes(Entry& entry, const Passed& event) {
    const std::int64_t id = entry.id;
    const EventKeys& keys = event.keys;
    const auto covers = [&](const RouteFilter* routes) { return accepts(*routes, keys.publish_channel, keys.topic); };
    const bool is_ours = !event.deleted && covers(&request_.routes) &&
                         request_.partitions.has_hash(keys.partition_hash) &&
                         quota_.allows(keys.publish_channel, keys.topic, event.event_type, event.routing_key);
    bool brief = is_ours && std::any_of(underway_.usual_claims.begin(), underway_.usual_claims.end(), covers);
    bool is_open = is_ours && !brief;
    if (request_.ordering == Ordering::aggregate && !event.deleted) {
      const auto hold = holds_.find(keys.aggregate);
      const auto blocker = queue_.blockers_.find(keys.aggregate);
      if (hold != holds_.end() && hold->second.id < id) {
        brief = is_ours && hold->second.brief;
        is_open = false;
      } else if (!is_open || (blocker != queue_.blockers_.end() && blocker->second < id)) {
        const auto claim = underway_.claimed_at.find(keys.aggregate);
        brief = brief || (is_ours && claim != underway_.claimed_at.end() && is_brief(claim->second, now_));
        holds_.insert_or_assign(keys.aggregate, Hold(id, brief));
        is_open = false;
      }
    }
    if (is_open) return false;
    entry.follows_briefly = brief;
    last_passed_ = std::max(last_passed_, id);
    passed_ += event.weight;
    if (brief) passed_briefly_ += event.weight;
    return true;
  }

  NewEventQueue& queue_;
  const ClaimRequest& request_;
  const Underway& underway_;
  Timestamp now_;
  EndpointQuota quota_;
  ByteBudget budget_;
  std::unordered_map<std::uint64_t, Hold> holds_;  ///< The first event of each aggregate that is in flight or passed.
  std::unordered_map<std::uint64_t, std::shared_ptr<const Passed>> last_keys_;  ///< By aggregate.
  std::int64_t last_passed_{0};
  std::size_t passed_{0};
  std::size_t passed_briefly_{0};
};

Choice NewEventQueue::choose(IEventRepository& store, const ClaimRequest& request, Partitions listed,
                             const Underway& underway, Timestamp now) {
  IWriteOnceTable& table = *store.write_once_table();
  if (std::exchange(partitions_, listed) != listed) forget();
  Choice choice;
  const Duration age = std::chrono::abs(now - listed_at_.value_or(now));
  const bool wants_list =
      must_use_list() ? age >= kLongestListLife : outdated_ || entries_.size() < request.limit || age >= kListLife;
  choice.listed = !listed_at_ || (wants_list && may_list(underway, now));
  try {
    if (choice.listed) list(table, request, underway, now);
    Walk walk(*this, request, underway, now);
    if (!incomplete_) walk.run(table, choice);
    chosen_ += choice.events.size();
    if (walk.is_full(choice)) {
      choice.more = choice.events.size() < request.limit;
    } else if (walk.is_exhausted() && walk.has_passed_briefly()) {
      choice.waits = true;
      choice.waits_for_own = waits_for_nobody_else(request, underway);
      choice.crowded = choice.more = choice.events.empty() && finds_event_behind(store, walk, now);
    } else {
      outdated_ = true;
      choice.crowded =
          must_use_list() || (choice.listed && (incomplete_ || walk.is_exhausted() || walk.has_passed_many_for_long()));
      if (choice.crowded) keys_since_ = now + kCrowdedFor;
      if (!choice.listed || truncated_ || choice.crowded) (may_list(underway, now) ? choice.more : choice.waits) = true;
    }
  } catch (...) {
    forget();  // Events may have left the queue.
    throw;
  }
  return choice;
}

// One aggregate's backlog may be long and move steadily. Usual claims get past it, but they are worth their second
// write only if something waits there. Each row is read once for this, without its payload, and nothing is kept of it.
bool NewEventQueue::finds_event_behind(IEventQueries& store, Walk& walk, Timestamp now) {
  if (std::chrono::abs(now - searched_at_) < kSearchInterval) return false;
  searched_at_ = now;
  searched_to_ = std::max(searched_to_, walk.last_passed());
  EventFilter filter;
  filter.statuses = {Status::pending};
  for (std::size_t read = 0; read < kReadsPerSearch; ++read) {
    const std::vector<Event> rows =
        store.query(filter, {.limit = kPassedPerRead, .after_id = searched_to_, .payloads = false});
    for (const Event& row : rows) {
      if (walk.could_take(row)) return true;
      searched_to_ = row.id;
    }
    if (rows.size() < kPassedPerRead) break;
  }
  return false;
}

bool NewEventQueue::may_list(const Underway& underway, Timestamp now) const {
  const std::uint64_t progress = chosen_ + underway.unwritten.written() - progress_at_list_;
  return std::min(relisted_, underway.unwritten.size()) <= kMostPassed + progress * kRelistedPerEvent ||
         std::chrono::abs(now - listed_at_.value_or(Timestamp{})) >= kLongestListLife;
}

// The list grows with the number of blockers, so that an event's share of reading them stays the same.
NewEvents NewEventQueue::read_list(IWriteOnceTable& table, NewEventsRequest& asked, std::size_t known, Timestamp now) {
  const bool may_grow = chosen_ >= repaid_at_ || std::chrono::abs(now - costly_at_) >= kPauseAfterCostlyList;
  NewEvents found = table.list_new(asked);
  is_costly_ = false;
  while (may_grow && found.blockers.size() > asked.most_blockers) {
    const std::size_t ids = found.ids.size() - std::min(known, found.ids.size());
    const std::size_t worth = std::min(ids * kBlockersPerListedId, kMostBlockers);
    if (worth <= asked.most_blockers) break;
    asked.most_blockers = worth;
    asked.limit = std::max(asked.limit, known + worth);
    found = {};
    found = table.list_new(asked);
    is_costly_ = true;
    costly_at_ = now;
    // Half of the list must be used, but no more events than there are blockers.
    repaid_at_ = chosen_ + std::min((found.ids.size() - std::min(known, found.ids.size())) / 2, found.blockers.size());
  }
  return found;
}

void NewEventQueue::list(IWriteOnceTable& table, const ClaimRequest& request, const Underway& underway, Timestamp now) {
  NewEventsRequest asked{.partitions = partitions_,
                         .most_blockers = request.ordering == Ordering::aggregate ? kFewBlockers : 0,
                         .dead_head = request.dead_head};
  std::vector<std::int64_t> unwritten = underway.unwritten.ids();
  std::vector<std::int64_t> in_flight;
  in_flight.reserve(underway.flights.size());
  for (const auto& [id, flight] : underway.flights) in_flight.push_back(id);
  // A relay that keeps up with its writer makes a list for each batch, and most pending rows are then its own flights.
  skip_longest_run(unwritten.empty() ? in_flight : unwritten, asked);
  relisted_ = unwritten.size();
  // Lists of an eighth of the unwritten rows are long enough for may_list(), and make sorting their ids cheap.
  asked.limit =
      relisted_ + in_flight.size() + std::min(entries_.size(), kMostPassed) +
      std::max({kShortestList, kBatchesPerList * request.limit, underway.unwritten.size() / kRelistedPerEvent});
  const NewEvents found = read_list(table, asked, relisted_ + in_flight.size(), now);

  std::deque<Entry> before = std::exchange(entries_, {});
  const bool are_keys_old = now - keys_since_ >= kLongestListLife || keys_since_ - now > kCrowdedFor;
  if (are_keys_old) std::erase_if(before, [](const Entry& entry) { return !entry.follows_briefly; });
  if (are_keys_old || before.empty()) keys_since_ = now;
  auto old = before.begin();
  auto done = unwritten.begin();
  for (const std::int64_t id : found.ids) {
    while (done != unwritten.end() && *done < id) ++done;
    while (old != before.end() && old->id < id) ++old;
    if ((done != unwritten.end() && *done == id) || underway.flights.contains(id)) continue;
    entries_.push_back(old != before.end() && old->id == id ? std::move(*old) : Entry{id});
  }
  blockers_.clear();
  for (const Blocker& one : found.blockers) block(aggregate_hash(one.aggregate_type, one.aggregate_id), one.id);
  first_due_ = found.first_due;
  listed_at_ = now;
  outdated_ = false;
  truncated_ = found.ids.size() >= asked.limit;
  incomplete_ = found.incomplete;
  progress_at_list_ = chosen_ + underway.unwritten.written();
}

void NewEventQueue::block(std::uint64_t aggregate, std::int64_t id) {
  std::int64_t& first = blockers_.try_emplace(aggregate, id).first->second;
  first = std::min(first, id);
}

void NewEventQueue::give_back(std::int64_t id, const EventKeys& keys) {
  block(keys.aggregate, id);
  outdated_ = true;
}

void NewEventQueue::forget() noexcept {
  entries_.clear();
  listed_at_.reset();
  searched_to_ = 0;
}

}  // namespace waybill::write_once
