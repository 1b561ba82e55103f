// Counts a store's events for statistics and health, and finds how long its backlog has waited. The store's own figures
// need a correction, because a scheduled event waits only from its due time.
//
// The "sample" is the front of the backlog, as IEventRepository::sample_backlog() returns it, in the order of the ids.

#include <algorithm>
#include <map>

#include "core/internal/store_services.hpp"
#include "engine/store/due_times.hpp"
#include "features/health/holdups.hpp"
#include "waybill/backlog_age.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill {
namespace {

/// Returns since when the oldest of some events has waited. `sample` has the first of those events. `counted` is the
/// store's own answer, which is the create_time of the smallest id, or empty if that event was delivered during the
/// count. That answer alone can mislead: a scheduled event waits only from its due time, and an event with a larger id
/// may be older. So the result is the earliest start of a wait in the sample, or `counted` if that is earlier and can't
/// be the time of a scheduled event.
std::optional<Timestamp> oldest_waiting_since(std::optional<Timestamp> counted, const std::vector<Event>& sample,
                                              const DueTimes& due_times, Timestamp now) {
  if (sample.empty()) return counted;
  // If the store has found that its writers use a time zone west of its own, it has shifted `counted` by the
  // difference. Recover that shift, so that it can be applied to the sample too.
  Timestamp first = sample.front().create_time;
  if (sample.back().id == 0)  // Where rows have no id yet, the store has counted the earliest that is not scheduled.
    first = std::min_element(sample.begin(), sample.end(), [](const Event& a, const Event& b) {
              return std::pair(a.next_retry_time.has_value(), a.create_time) <
                     std::pair(b.next_retry_time.has_value(), b.create_time);
            })->create_time;
  Duration moved = counted && *counted > first && first > Timestamp{} ? *counted - first : Duration{0};
  // Time zones differ by multiples of 15 minutes, so any other difference is not such a shift.
  if (moved % std::chrono::minutes{15} != Duration{0}) moved = {};
  // The smallest id may lie beyond the sample. Its time counts unless it may be that of a scheduled event.
  const auto is_timed = [](const Event& one) { return one.publish_status == Status::pending && one.next_retry_time; };
  const bool may_be_scheduled =
      std::any_of(sample.begin(), sample.end(), [&](const Event& one) { return due_times.of(one).has_value(); }) ||
      static_cast<std::size_t>(std::count_if(sample.begin(), sample.end(), is_timed)) >= admin::kBacklogSampleSize;
  std::optional<Timestamp> oldest = may_be_scheduled ? std::nullopt : counted;
  for (const Event& event : sample) {
    if (!event.last_publish_time && stored_due_time(event) > now) continue;
    const Timestamp since = std::min(due_times.waiting_since(event), Timestamp::max() - moved) + moved;
    oldest = std::min(since, oldest.value_or(since));
  }
  return oldest;
}

/// Corrects the ages in the store's own figures. Returns the front of the backlog.
std::vector<Event> correct_ages(IEventRepository& store, StoreCounts& counts) {
  std::vector<Event> sample;
  if (counts.backlog.depth() > 0) sample = store.sample_backlog(admin::kBacklogSampleSize);
  const Timestamp now = store.now();
  const DueTimes due_times(store, sample);
  counts.backlog.oldest = oldest_waiting_since(counts.backlog.oldest, sample, due_times, now);
  std::vector<Event> pending;
  std::copy_if(sample.begin(), sample.end(), std::back_inserter(pending),
               [](const Event& event) { return event.publish_status == Status::pending; });
  counts.stats.oldest_pending = oldest_waiting_since(counts.stats.oldest_pending, pending, due_times, now);
  return sample;
}

void count_subscriptions(IEventRepository& store, StoreCounts& counts) {
  if (has_readable_subscriptions(store)) counts.subscriptions = Subscriptions{store}.stats();
}

}  // namespace

Backlog aged_backlog(IEventRepository& store) {
  Backlog backlog = store.backlog();
  if (backlog.depth() == 0) return backlog;
  const Timestamp now = store.now();
  const std::vector<Event> sample = store.sample_backlog(admin::kBacklogSampleSize);
  backlog.oldest = oldest_waiting_since(backlog.oldest, sample, DueTimes(store, sample), now);
  return backlog;
}

void count_backlog(IEventRepository& store, StoreCounts& counts) {
  counts.backlog = store.backlog();
  counts.by_channel = store.backlog_by_channel();
  correct_ages(store, counts);
}

StoreCounts count_store(IEventRepository& store, const StatsRequest& request) {
  StoreCounts counts{store.now()};
  EventCounts all = store.count_all();
  counts.stats = all.stats;
  counts.backlog = all.backlog;
  counts.by_channel = std::move(all.by_channel);
  correct_ages(store, counts);
  if (request.event_type || request.topic || request.created_from || request.created_until) {
    // The selected events can't have waited longer than the oldest of all events, whose time was corrected above.
    const std::optional<Timestamp> of_all = counts.stats.oldest_pending;
    counts.stats = store.stats(request);
    if (counts.stats.oldest_pending)
      counts.stats.oldest_pending = of_all ? std::max(counts.stats.oldest_pending, of_all) : std::nullopt;
  }
  count_subscriptions(store, counts);
  return counts;
}

StoreCounts count_unfinished(IEventRepository& store) {
  StoreCounts counts{store.now()};
  Stats& stats = counts.stats;
  const Backlog& backlog = counts.backlog = store.backlog();
  if (backlog.dead)
    store.services().read_counters(stats);
  else
    stats = store.stats({});
  stats.dead = backlog.dead.value_or(stats.dead);
  stats.scheduled = backlog.scheduled;
  stats.by_status = {backlog.pending, backlog.in_progress, 0, backlog.retryable + stats.dead, 0};
  const std::vector<Event> sample = correct_ages(store, counts);
  detail::CountsByChannel by_channel;
  std::uint64_t sampled = 0;
  for (const Event& event : sample) {
    if (!holds_aggregate(event, counts.time)) continue;
    ++by_channel[{event.publish_channel, event.topic}];
    ++sampled;
  }
  for (const auto& [place, depth] : by_channel) counts.by_channel.push_back({place.first, place.second, depth});
  counts.is_sampled = sampled < counts.backlog.depth();
  count_subscriptions(store, counts);
  return counts;
}

StoreTotals totals_of(const StoreCounts& counts) {
  StoreTotals totals{counts.backlog.depth(), counts.stats.dead, counts.backlog.scheduled};
  for (const SubscriptionStats& one : counts.subscriptions) {
    totals.backlog += one.waiting + one.retrying;
    totals.dead += one.dead;
  }
  return totals;
}

// Only the front of the backlog is known by route. The store's oldest event may lie beyond that, and then gets the
// longest rest of any route.
LongestWait longest_wait(const StoreCounts& counts, std::span<const DestinationHealth> routes) {
  LongestWait longest{counts.backlog.oldest};
  for (const DestinationHealth& route : routes) longest.every = std::max(longest.every, route.every);
  const auto consider = [&](std::optional<Timestamp> since, Duration every, const std::string& subscription) {
    if (since && (!longest.since || *since + every < *longest.since + longest.every))
      longest = {since, every, subscription};
  };
  for (const DestinationHealth& route : routes) consider(route.oldest, route.every, {});
  for (const SubscriptionStats& one : counts.subscriptions)
    consider(one.oldest, one.subscription.every.value_or(Duration{0}), one.subscription.name);
  return longest;
}

}  // namespace waybill
