// Lease recovery, replay, purging and waiting for a store that implements only the eleven functions.

#include "engine/store/default_services.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "core/internal/notes.hpp"
#include "core/internal/store_requests.hpp"
#include "engine/store/queries.hpp"

namespace waybill::detail {
namespace {

/// Without a store's own notifications, a new event waits this long at most.
constexpr Duration kPollWithoutNotifications = std::chrono::milliseconds{100};
constexpr std::size_t kEventsSampledForWaits = 1000;
constexpr std::size_t kCorrectionsPerTransaction = 1000;

/// Keeps the `most` entries of a map that come first.
template <class Map>
void keep_first(Map& map, std::size_t most) {
  if (map.size() > most) map.erase(std::prev(map.end()));
}

/// Gives ClockWatch the waits of any store. A read passes over all events of one status. That is right for the first
/// check and after a step of the clock, but the samples of all other checks must not cost more with a longer backlog.
/// They come from its front, where the events are that have been claimed.
class QueriedWaits final : public WaitRows {
 public:
  explicit QueriedWaits(IEventRepository& store) : store_(store) {}

  Timestamp now() override { return store_.now(); }
  [[nodiscard]] bool is_indexed(Status /*status*/) const override { return false; }

  std::vector<StoredWait> read(Status status, Timestamp after, const WaitIndexPosition& below,
                               std::size_t most) override {
    std::map<std::pair<Timestamp, std::int64_t>, StoredWait, std::greater<>> latest;
    EventFilter filter = events_with({status});
    filter.dead = false;
    std::size_t left = most <= ClockWatch::kSampleRows ? kEventsSampledForWaits : SIZE_MAX;
    visit_events(store_, filter, [&](const Event& event) {
      const std::optional<Wait> wait = wait_of(event);
      if (wait && wait->end > after && std::pair(wait->end, event.id) < std::pair(below.ends_at, below.id))
        latest[{wait->end, event.id}] = {{wait->end, 0, event.id}, *wait};
      keep_first(latest, most);
      return --left > 0;
    });
    std::vector<StoredWait> waits;
    for (const auto& [place, wait] : latest) waits.push_back(wait);
    return waits;
  }

  std::size_t restart(std::span<const StoredWait> restarts) override {
    std::map<std::int64_t, const StoredWait*> by_id;
    EventFilter filter;
    filter.ids.emplace();
    for (const StoredWait& one : restarts) {
      by_id[one.index_position.id] = &one;
      filter.ids->push_back(one.index_position.id);
    }
    const auto correct = [&](Event& event) {
      const StoredWait& wanted = *by_id.at(event.id);
      const std::optional<Wait> stored = wait_of(event);
      // A heartbeat or an outcome may have come since the read.
      if (!stored || stored->status != wanted.wait.status || stored->end != wanted.index_position.ends_at) return false;
      set_wait(event, wanted.wait);
      return true;
    };
    return store_.change(filter, {.kind = EventChange::Kind::correct_times, .correct = correct}, restarts.size());
  }

  std::vector<ExpiredLease> list_expired_leases(std::size_t limit) override {
    std::map<std::pair<std::optional<Timestamp>, std::int64_t>, ExpiredLease> longest;
    EventFilter filter = events_with({Status::in_progress});
    filter.lease_expired = true;
    for_each_event(store_, filter, [&](const Event& event) {
      longest[{event.lock_until, event.id}] = expired_lease_of(event);
      keep_first(longest, limit);
    });
    std::vector<ExpiredLease> leases;
    for (auto& [place, lease] : longest) leases.push_back(std::move(lease));
    return leases;
  }

 private:
  IEventRepository& store_;
};

}  // namespace

// The built-in stores guard against a wrong clock within each claim and settlement. The core has no part in the
// transactions of any other store. But a relay recovers leases before its first claim and after each step of the clock,
// so that is when the core finds out which times the store has already seen.
void DefaultServices::learn_past_times(Timestamp now) {
  if (!last_recovery_)
    for (const Event& event : repository_.query({}, {8, true, {}, false})) wrong_times_.learn(event.update_time);
  wrong_times_.note(now);
  if ((!last_position_ || now < last_recovery_) && notes::kReplayed.exists(repository_)) {
    Timestamp last = notes::kGone.read(repository_).value_or(Position{}).time;
    for_each_event(repository_, events_with({Status::in_progress, Status::succeeded}),
                   [&](const Event& event) { last = std::max(last, position_of(event).time); });
    last_position_ = last;
  }
  last_recovery_ = now;
}

Timestamp DefaultServices::position_time(Timestamp now) {
  if (!last_position_) return now;
  return last_position_.emplace(now < *last_position_ ? *last_position_ + Duration{1} : now);
}

std::vector<ExpiredLease> DefaultServices::expired(std::size_t limit) {
  const Timestamp now = repository_.now();
  learn_past_times(now);
  clock_watch_.set_real(std::chrono::abs(SystemClock{}.now() - now) < kClockTolerance);
  QueriedWaits waits(repository_);
  return clock_watch_.expired(waits, limit);
}

std::size_t DefaultServices::waits_ahead() {
  QueriedWaits waits(repository_);
  return ClockWatch::count_ahead(waits, is_ahead(last_position_, repository_.now()));
}

PublishedPage DefaultServices::published(const PublishedRequest& request) {
  require_sensible(request);
  if (!notes::kReplayed.exists(repository_)) notes::kReplayed.add(repository_, "yes");
  PublishedPage page{.seen = request.after};
  for_each_event(repository_, events_with({Status::in_progress}), [&](const Event& event) {
    if (event.locked_by == request.owner)
      note_held(request, event.publish_channel, event.topic, position_of(event), page);
  });
  // A pass over the events takes many transactions. It may miss an event that succeeds behind it, and then meet one
  // that was published later. A second pass sees all that succeeded before those of the first, so it is whole up to the
  // last of these. One more position than the limit shows whether there are more.
  std::map<Position, std::string> numbers;
  const auto find_positions = [&](std::optional<Position> last) {
    for_each_event(repository_, events_with({Status::succeeded}), [&](const Event& event) {
      const Position position = position_of(event);
      page.oldest = std::min(position, page.oldest.value_or(position));
      if (position <= request.after || position > last.value_or(position)) return;
      numbers.emplace(position, event.event_no);
      keep_first(numbers, std::max(request.limit, request.limit + 1));
    });
  };
  find_positions(std::nullopt);
  if (!numbers.empty()) find_positions(numbers.rbegin()->first);

  ByteBudget budget(request.max_bytes);
  std::size_t looked = 0;
  for (const auto& [position, number] : numbers) {
    page.more = looked++ == request.limit || budget.spent();
    if (page.more) break;
    page.seen = position;
    std::optional<Event> event = repository_.find(number);
    if (!event || event->publish_status != Status::succeeded || position_of(*event) != position) continue;
    budget.take(*event);
    add_published(request, *std::move(event), page);
  }
  page.complete = notes::kGone.read(repository_) <= request.after;
  return page;
}

void DefaultServices::start_ages() {
  wrong_times_.start_ages(repository_.now(), [&](const WrongTimes& wrong, Timestamp time) {
    const EventChange change{.kind = EventChange::Kind::correct_times,
                             .correct = [&](Event& event) { return wrong.redate(event, time); }};
    while (repository_.change(finished_events(), change, kCorrectionsPerTransaction) != 0) continue;
  });
}

std::size_t DefaultServices::count_due(Removal removal, Timestamp before, std::size_t most) {
  start_ages();
  return StoreServices::count_due(removal, before, most);
}

// The store deletes in one transaction, and the notes take others. A replay must never take a purged event for one that
// was not published, so the last position is recorded first, and only the events that it covers may go. The count comes
// last: a crash in between leaves it short by that batch.
std::size_t DefaultServices::purge_through(IEventRepository& outer, PurgeRequest request) {
  if (request.limit == 0) return 0;
  start_ages();
  std::vector<std::int64_t> ids;
  std::optional<Position> last;
  visit_events(repository_, finished_events(), [&](const Event& event) {
    if (!matches(request, event)) return true;
    ids.push_back(event.id);
    if (event.publish_status == Status::succeeded) last = std::max(last, std::optional(position_of(event)));
    return ids.size() < request.limit;
  });
  if (ids.empty()) return 0;
  if (last) notes::kGone.edit(repository_, [&](std::optional<Position>& gone) { gone = std::max(gone, last); });
  request.ids = std::move(ids);
  const std::size_t removed = outer.remove(request);
  notes::kPurgedCount.edit(repository_, [&](std::uint64_t& count) { count += removed; });
  return removed;
}

bool DefaultServices::wait_for_work(Duration timeout) {
  std::unique_lock lock(wake_mutex_);
  woken_.wait_for(lock, std::min(timeout, kPollWithoutNotifications), [this] { return is_woken_; });
  return std::exchange(is_woken_, false) || timeout > kPollWithoutNotifications;
}

void DefaultServices::wake() noexcept {
  const std::lock_guard lock(wake_mutex_);
  is_woken_ = true;
  woken_.notify_all();
}

}  // namespace waybill::detail
